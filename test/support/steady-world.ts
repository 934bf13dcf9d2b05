/** Nodes and clients with real sockets, whose timers run on the clock of steady-clock.ts. */

import { launchClient, launchNode } from '../../src/launch.ts'
import { realClock, realWorld } from '../../src/node/runtime/real-world.ts'
import { steadyNow } from './steady-clock.ts'

async function steadyWorld(settings) {
  const clock = realClock(steadyNow)
  // The scheduler reads the real clock. Its time also identifies a backlog, so it is converted only once.
  let unread = { real: undefined, steady: undefined }
  const unreadSince = () => {
    const real = clock.unreadSince()
    if (real !== unread.real) unread = { real, steady: real && real - performance.now() + steadyNow() }
    return unread.steady
  }
  return { ...(await realWorld(settings)), clock: { ...clock, unreadSince } }
}

export function createNode(options) {
  return launchNode(options, steadyWorld)
}

export function connect(first, second = {}) {
  return launchClient(first, second, steadyWorld)
}
