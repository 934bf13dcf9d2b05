/**
 * The signs of life that a node gives: when, and when they want an answer.
 */

import test from 'ava'
import type { ConnectionId } from '../../../src/base/ids.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { type HeartbeatLink, HeartbeatScheduler } from '../../../src/core/peers/heartbeats.ts'
import type { HeartbeatReply } from '../../../src/core/wire/messages.ts'
import { Recorder } from '../../support/recorder.ts'
import { connection } from '../../support/samples.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

const LINE = connection(1)
const LOAD = { loopDelayMs: 3 }
const SIGNS = { ...LOAD, tickMs: 500, hash: 7 }

function scene(): { heartbeats: HeartbeatScheduler & Wakeable; out: Recorder<never> } {
  const out = new Recorder<never>()
  const settings = {
    tickMs: () => 500,
    random: seededRandom(5),
    loopDelayMs: () => LOAD.loopDelayMs,
    hash: () => 7,
  }
  return { heartbeats: timed((timers) => new HeartbeatScheduler(timers, settings, out)), out }
}

/** The owner of a link, with a count of the echoes that it misses. */
function owner(
  wantsReply = (): boolean => false,
  hearsNothing = (): boolean => false,
): HeartbeatLink & { misses: number } {
  const counting = {
    misses: 0,
    wantsReply,
    hearsNothing,
    missesReply: () => {
      counting.misses += 1
    },
  }
  return counting
}

function reply(number: number): HeartbeatReply {
  return { kind: 'heartbeat-reply', number, ...LOAD }
}

/** The heartbeats up to `until`: when, with which number, and whether an echo is wanted. */
function heartbeatsUntil(
  heartbeats: HeartbeatScheduler & Wakeable,
  out: Recorder<never>,
  until: number,
): [number, number, boolean][] {
  const seen: [number, number, boolean][] = []
  while (heartbeats.deadline <= until) {
    const now = heartbeats.deadline
    heartbeats.wake(now)
    for (const heartbeat of out.sentOf('heartbeat')) seen.push([now, heartbeat.number, heartbeat.wantsReply])
  }
  return seen
}

test("L1: a new link sends a heartbeat immediately, with the node's event loop delay", (t) => {
  const { heartbeats, out } = scene()
  t.is(heartbeats.deadline, Number.POSITIVE_INFINITY)
  heartbeats.start(100, LINE, owner())
  const heartbeat = { kind: 'heartbeat', number: 1, wantsReply: true, hearsNothing: false, ...SIGNS } as const
  t.deepEqual(out.sentTo(), [{ to: LINE, message: heartbeat }])
})

test('L1: the time between two heartbeats is uniform between 1.7 and 1.9 ticks', (t) => {
  const { heartbeats, out } = scene()
  heartbeats.start(0, LINE, owner())
  out.sent()
  const seen = heartbeatsUntil(heartbeats, out, 3_000_000)
  let before = 0
  let sum = 0
  const gaps = seen.map(([now]) => {
    const gapMs = now - before
    before = now
    sum += gapMs
    return gapMs
  })
  t.true(gaps.every((gapMs) => gapMs >= 850 && gapMs <= 950))
  t.true(Math.min(...gaps) < 855 && Math.max(...gaps) > 945)
  t.true(Math.abs(sum / gaps.length - 900) < 10, `${sum / gaps.length}`)
})

test("L2: a heartbeat requests a reply if it is every eighth, or if the link's wantsReply() is true", (t) => {
  const { heartbeats, out } = scene()
  let isOwed = false
  heartbeats.start(
    0,
    LINE,
    owner(() => isOwed),
  )
  out.sent()
  const wanting = heartbeatsUntil(heartbeats, out, 25_000).filter(([, , wantsReply]) => wantsReply)
  t.deepEqual(wanting.map(([, number]) => number).slice(0, 3), [9, 17, 25])
  isOwed = true
  const owed = heartbeatsUntil(heartbeats, out, 30_000)
  t.true(owed.length >= 5)
  t.true(owed.every(([, , wantsReply]) => wantsReply))
})

test('L3: rttMs is measured only from the reply to the last heartbeat that requested one', (t) => {
  const { heartbeats, out } = scene()
  heartbeats.start(100, LINE, owner())
  out.sent()
  t.is(heartbeats.rttMs(LINE), undefined)
  heartbeats.replied(107, LINE, reply(2))
  t.is(heartbeats.rttMs(LINE), undefined, 'an echo of nothing')
  heartbeats.replied(107, LINE, reply(1))
  t.is(heartbeats.rttMs(LINE), 7)
})

test('L17: an overdue heartbeat reply is reported as missed at every heartbeat until it arrives', (t) => {
  const { heartbeats } = scene()
  const link = owner()
  heartbeats.start(0, LINE, link)
  heartbeats.wake(heartbeats.deadline)
  heartbeats.wake(heartbeats.deadline)
  t.is(link.misses, 2)
  heartbeats.replied(10, LINE, reply(1))
  for (let heartbeat = 4; heartbeat <= 9; heartbeat += 1) heartbeats.wake(heartbeats.deadline)
  t.is(link.misses, 2, 'the ninth wanted one, and has time until the tenth')
  heartbeats.wake(heartbeats.deadline)
  t.is(link.misses, 3)
})

test('L20: ask() sends an extra heartbeat on an open link, and every heartbeat carries hearsNothing', (t) => {
  const { heartbeats, out } = scene()
  heartbeats.ask(0, LINE)
  t.deepEqual(out.sent(), [], 'nobody is there yet')
  let isQuiet = false
  heartbeats.start(
    0,
    LINE,
    owner(undefined, () => isQuiet),
  )
  isQuiet = true
  const { deadline } = heartbeats
  heartbeats.ask(100, LINE)
  t.is(heartbeats.deadline, deadline)
  heartbeats.wake(deadline)
  heartbeats.replied(deadline + 7, LINE, reply(0))
  t.is(heartbeats.rttMs(LINE), undefined, 'the echo of a question is not the one of a beat')
  t.deepEqual(
    out.sentOf('heartbeat').map(({ number, wantsReply, hearsNothing }) => [number, wantsReply, hearsNothing]),
    [
      [1, true, false],
      [0, true, true],
      [2, false, true],
      // The reply has ended the silence.
      [0, false, false],
    ],
  )
})

test('L1: heartbeats stop when a link closes, and are numbered from 1 again when it reopens', (t) => {
  const { heartbeats, out } = scene()
  heartbeats.start(0, LINE, owner())
  heartbeats.stop(LINE)
  heartbeats.stop(LINE)
  heartbeats.replied(1, LINE, reply(1))
  t.is(heartbeats.rttMs(LINE), undefined)
  t.is(heartbeats.deadline, Number.POSITIVE_INFINITY)
  out.sent()
  heartbeats.start(10, LINE, owner())
  t.deepEqual(
    out.sentOf('heartbeat').map(({ number, wantsReply }) => [number, wantsReply]),
    [[1, true]],
  )
})

test('L1: calling HeartbeatScheduler.start twice for a link does not double its heartbeats', (t) => {
  const { heartbeats, out } = scene()
  heartbeats.start(0, LINE, owner())
  heartbeats.start(0, LINE, owner())
  out.sent()
  t.is(heartbeatsUntil(heartbeats, out, 1000).length, 1)
})

test('L1: all links send their heartbeats on one shared timer, including links that opened later', (t) => {
  const { heartbeats, out } = scene()
  const lines: ConnectionId[] = [connection(1), connection(2), connection(3)]
  heartbeats.start(0, connection(1), owner())
  const first = heartbeats.deadline
  heartbeats.start(100, connection(2), owner())
  heartbeats.start(400, connection(3), owner())
  t.is(heartbeats.deadline, first)
  out.sent()
  heartbeats.wake(first - 1)
  t.deepEqual(out.sent(), [])
  heartbeats.wake(first)
  t.deepEqual(
    out.sentTo().map(({ to }) => to),
    lines,
  )
  t.true(heartbeats.deadline >= first + 500 && heartbeats.deadline <= first + 1000)
})

test('L1: HeartbeatScheduler cancels its timer when the last link closes', (t) => {
  const { heartbeats } = scene()
  heartbeats.start(0, connection(1), owner())
  heartbeats.start(0, connection(2), owner())
  heartbeats.stop(connection(1))
  t.not(heartbeats.deadline, Number.POSITIVE_INFINITY)
  heartbeats.stop(connection(2))
  t.is(heartbeats.deadline, Number.POSITIVE_INFINITY)
})
