/**
 * The manual of release 0.6 compiles and runs with today's package. The programs for its new features are in
 * roles.long.test.ts and nest.long.test.ts.
 */

import { testManual } from '../shared/programs.ts'
import { NAMES, NEW_ENTRIES } from './manual.ts'
import { RELEASE } from './release.ts'

testManual(RELEASE, NAMES, NEW_ENTRIES)
