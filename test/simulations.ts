/**
 * The tests in the simulator, in one process. scripts/test.js starts it for the whole gate.
 */

import { importTogether } from './support/together.ts'

process.env.ZMQNET_VIRTUAL_TIME = '1'
await importTogether(process.env.ZMQNET_SIMULATIONS)
