/**
 * The tests in the simulator, in one process. scripts/test.js starts it for the whole gate.
 */

import { constants, setPriority } from 'node:os'
import { importTogether } from './support/together.ts'

// Virtual time can wait. The long tests that run beside it have real deadlines.
if (process.env.ZMQNET_QUICK === undefined) setPriority(constants.priority.PRIORITY_LOW)
process.env.ZMQNET_VIRTUAL_TIME = '1'
await importTogether(process.env.ZMQNET_SIMULATIONS)
