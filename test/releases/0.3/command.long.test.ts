/** Scripts written against the command of release 0.3 keep working. */

import { testCommand } from '../shared/command.ts'
import { RELEASE } from './release.ts'

testCommand(RELEASE)
