/** The manual of release 0.12 compiles and runs with today's package. */

import { NAMES, NEW_ENTRIES } from '../0.6/manual.ts'
import { ENTRIES, testManual } from '../shared/programs.ts'
import { RELEASE } from './release.ts'

const [source, values] = ENTRIES.zmqnet

// This manual uses the types of zod.
testManual(RELEASE, `${NAMES.replace("declare module 'zod'", '')}declare const convertPage, pool\n`, {
  ...NEW_ENTRIES,
  zmqnet: [source, `${values} retryLater`],
})
