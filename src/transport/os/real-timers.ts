/**
 * The timers of Node.js, as they were when zmqnet was loaded. A test of the user may fake the global ones for
 * a while, and a node whose one alarm was set on a fake timer would never wake again.
 */

import timers from 'node:timers'
import promises from 'node:timers/promises'

export { performance } from 'node:perf_hooks'
export const { setTimeout, clearTimeout, setImmediate, clearImmediate } = timers
export const { setTimeout: delay, setImmediate: nextTurn } = promises
