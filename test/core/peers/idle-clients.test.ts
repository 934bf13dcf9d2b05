/**
 * How a node tells its clients that the members have changed.
 */

import test from 'ava'
import { TimerQueue } from '../../../src/base/deadlines.ts'
import { SLEEPING_TICK_MS } from '../../../src/core/peers/heartbeats.ts'
import { IdleClientHeartbeats } from '../../../src/core/peers/idle-clients.ts'
import { connection } from '../../support/samples.ts'

const HEARTBEAT = {
  kind: 'heartbeat',
  number: 1,
  wantsReply: true,
  hearsNothing: false,
  loopDelayMs: 0,
  tickMs: SLEEPING_TICK_MS,
} as const

/** Sleeping clients that know the hash 1. `toldIn` runs for a time, and counts the heartbeats to them. */
function scene(count: number) {
  const timers = new TimerQueue()
  const state = { now: 0, hash: 1, sent: 0 }
  const send = (): boolean => ++state.sent > 0
  const settings = { tickMs: 500, loopDelayMs: () => 0, hash: () => state.hash }
  const clients = new IdleClientHeartbeats(timers, settings, { send })
  const states = (id: number, hash: number) =>
    clients.heard(state.now, connection(id), { ...HEARTBEAT, hash })
  for (let id = 1; id <= count; id += 1) states(id, 1)
  const toldIn = (ms: number): number => {
    state.sent = 0
    state.now += ms
    while (timers.next <= state.now) timers.wake(timers.next)
    return state.sent
  }
  return { clients, timers, state, states, toldIn }
}

test('L27: 10,000 idle clients are each notified once of a membership change, spread over 30 s', (t) => {
  const { state, toldIn } = scene(10_000)
  t.is(toldIn(5000), 0)
  state.hash = 2
  const seconds = Array.from({ length: 31 }, () => toldIn(1000))
  t.true(Math.max(...seconds) <= 340)
  t.is(
    seconds.reduce((sum, told) => sum + told),
    10_000,
  )
  t.is(toldIn(60_000), 0)
})

test('L27: a client with an outdated membership hash is notified again, and one without a hash never', (t) => {
  const { state, states, toldIn } = scene(1)
  states(2, 0)
  state.hash = 2
  t.is(toldIn(1000), 1)
  states(1, 1)
  t.is(toldIn(1000), 1)
  states(1, 2)
  t.is(toldIn(1000), 0)
})

test('L27: IdleClientHeartbeats sends nothing to a removed client and keeps no timer for it', (t) => {
  const { clients, timers, state, toldIn } = scene(1)
  clients.remove(connection(1))
  state.hash = 2
  t.is(toldIn(1000), 0)
  t.is(timers.next, Number.POSITIVE_INFINITY)
})
