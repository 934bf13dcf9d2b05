/**
 * The tests in the simulator, in one process. scripts/test.js starts it for the whole gate. Their time is
 * virtual, so they can give way to all others, and use the CPU while those wait.
 */

import { constants, setPriority } from 'node:os'
import { importTogether } from './support/together.ts'

setPriority(constants.priority.PRIORITY_LOW)
await importTogether(process.env.ZMQNET_SIMULATIONS)
