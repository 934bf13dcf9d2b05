/** Which messages show that a link is slow and not dead, and for how long. */

import test from 'ava'
import { PeerActivity } from '../../../src/core/peers/activity.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import { bodyOf, reply, request } from '../../support/samples.ts'

test('L22: PeerActivity counts replies but not heartbeats, and requests only if the peer still hears us', (t) => {
  const counts = (message: Message): boolean[] => {
    const flow = new PeerActivity()
    flow.note(1000, [message])
    return [flow.isWithin(1399, 400, false), flow.isWithin(1399, 400, true), flow.isWithin(1400, 400, false)]
  }
  t.deepEqual(counts(reply(1)), [true, true, false])
  t.deepEqual(counts(request(1)), [true, false, false])
  t.deepEqual(counts({ kind: 'heartbeat-reply', number: 1, loopDelayMs: 0 }), [false, false, false])
})

test('L23: PeerActivity tolerates a longer pause on a slower transfer, up to a limit', (t) => {
  const mayPause = (gapMs: number, pauseMs: number): boolean => {
    const flow = new PeerActivity()
    for (const step of [0, 1, 2])
      flow.note(step * gapMs, [{ kind: 'chunk', transfer: 1, offset: step * 2048, body: bodyOf(2048) }])
    return flow.isWithin(2 * gapMs + pauseMs, 400, false)
  }
  t.false(mayPause(33, 1000), '500 kbit/s')
  t.true(mayPause(165, 3000), '100 kbit/s')
  t.false(mayPause(5000, 8000), 'the upper limit')
})

test('L23: after a CREDIT, silence is tolerated for as long as the granted bytes take, at most 8 s', (t) => {
  /** The last of three credits, 200 ms and `stepBytes` apart, allows `allowedBytes` more. */
  const isExcused = (stepBytes: number, allowedBytes: number, pauseMs: number): boolean => {
    const flow = new PeerActivity()
    for (const step of [1, 2, 3]) {
      const [receivedBytes, limitBytes] = [step * stepBytes, step * stepBytes + allowedBytes]
      flow.note(step * 200, [{ kind: 'credit', transfer: 1, receivedBytes, limitBytes, goBack: false }])
    }
    return flow.mayBeQueued(600 + pauseMs)
  }
  t.true(isExcused(25_000, 512 * 1024, 4000), 'a whole window at 1 Mbit/s')
  t.false(isExcused(25_000, 512 * 1024, 5000))
  t.false(isExcused(25_000, 0, 500), 'the end of the transfer')
  t.false(isExcused(2500, 512 * 1024, 8000), 'the upper limit')
  t.false(isExcused(2_500_000, 512 * 1024, 100), '100 Mbit/s')
})
