/** The heartbeats between a node and a crowd of idle clients (L24, L29). */

import test from 'ava'
import { TimerQueue } from '../../../src/base/deadlines.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { HeartbeatScheduler, IDLE_TICK_MS } from '../../../src/core/peers/heartbeats.ts'
import { IdleClientHeartbeats } from '../../../src/core/peers/idle-clients.ts'

const TICK_MS = 500
const SETTINGS = { loopDelayMs: () => 0, hash: () => 0 }

/** A node with `size` idle clients, of which the first is real. */
function crowd(size) {
  const timers = new TimerQueue()
  const seen = { now: 0, toClient: 0, toNode: 0, expectedMs: TICK_MS, onlyListens: true }
  const toClient = (connection, beat) => {
    if (connection !== 0) return
    seen.toClient += 1
    client.relieved(seen.now, 0, beat)
  }
  const toNode = (_, beat) => {
    seen.toNode += 1
    node.heard(seen.now, 0, beat)
    client.replied(seen.now, 0, beat)
  }
  const node = new IdleClientHeartbeats(timers, { ...SETTINGS, tickMs: TICK_MS }, { send: toClient })
  const own = { ...SETTINGS, tickMs: () => TICK_MS, random: seededRandom(1) }
  const client = new HeartbeatScheduler(timers, own, { send: toNode })
  client.start(0, 0, {
    wantsReply: () => true,
    mayRest: () => seen.onlyListens,
    hearsNothing: () => false,
    missesReply: () => {},
    tickChanged: (_, expectedMs) => Object.assign(seen, { expectedMs }),
  })
  for (let other = 1; other < size; other += 1) node.heard(0, other, { tickMs: IDLE_TICK_MS, hash: 0 })
  const run = (ms, stallMs = 0) => {
    Object.assign(seen, { toClient: 0, toNode: 0, now: seen.now + stallMs })
    for (const endsAt = seen.now + ms; seen.now < endsAt; seen.now += 10) timers.wake(seen.now)
    return seen
  }
  run(5000)
  return { seen, run }
}

test('L29: a lagging node with 4,000 idle clients temporarily lengthens their heartbeat interval tenfold', (t) => {
  const { run } = crowd(4000)
  t.true(run(40_000).toClient > 40)
  const { toClient, toNode, expectedMs } = run(40_000, 1500)
  t.true(toClient + toNode <= 11, `${toClient} and ${toNode}`)
  t.is(expectedMs, 10 * TICK_MS)
  t.is(run(40_000).expectedMs, TICK_MS)
})

test('L29: the heartbeat interval is not lengthened with only 700 clients, or for a client that makes calls', (t) => {
  t.is(crowd(700).run(20_000, 1500).expectedMs, TICK_MS)
  const { seen, run } = crowd(4000)
  run(3000, 1500)
  seen.onlyListens = false
  t.is(run(1100).expectedMs, TICK_MS)
})
