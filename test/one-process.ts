/**
 * The tests of pure code, in one process. scripts/test.js starts it for the whole gate.
 */

import { importTogether } from './support/together.ts'

await importTogether(process.env.ZMQNET_ONE_PROCESS)
