/** Which peers are slow, and that each slow period is reported once. */

import test from 'ava'
import type { ConnectionId } from '../../../src/base/ids.ts'
import {
  SLOW_MS,
  SLOW_OVER_MS,
  type SlowEvent,
  SlowPeerDetector,
} from '../../../src/core/peers/slow-peers.ts'

/** One connection on which a frame has waited for so long. */
function queue(id: number, since: number) {
  return { connection: id as ConnectionId, since, queuedBytes: 100 * id }
}

function scene(peerAt: () => string | undefined) {
  const events: SlowEvent[] = []
  const peers = new SlowPeerDetector(peerAt, (event) => events.push(event))
  return { peers, events }
}

test("L19: peer-slow is emitted once when a peer's send queue backs up, and once when it recovers", (t) => {
  const { peers, events } = scene(() => 'bravo')
  peers.check(SLOW_MS - 1, [queue(1, 0)])
  t.deepEqual(events, [])
  peers.check(SLOW_MS, [queue(1, 0), queue(2, 0)])
  peers.check(SLOW_MS + 1, [queue(1, 0)])
  t.deepEqual(events.splice(0), [{ kind: 'peer-slow', peer: 'bravo', slow: true, queuedBytes: 100 }])
  // Frames move again, but not for long enough to call it over.
  const last = SLOW_MS + SLOW_OVER_MS
  peers.check(last, [queue(1, last - 1)])
  t.deepEqual(events, [])
  peers.check(last + 1, [queue(1, last - 1)])
  t.deepEqual(events.splice(0), [{ kind: 'peer-slow', peer: 'bravo', slow: false, queuedBytes: 0 }])
  peers.check(last + 2, [])
  t.deepEqual(events, [])
})

test('L19: peer-slow is not emitted for a connection that has not completed the handshake', (t) => {
  const { peers, events } = scene(() => undefined)
  peers.check(SLOW_MS, [queue(1, 0)])
  t.deepEqual(events, [])
})

test('L19: peer-slow is not emitted for a frame that was delayed only by a local event loop stall', (t) => {
  const { peers, events } = scene(() => 'bravo')
  peers.check(0, [])
  peers.check(3000, [queue(1, 10)])
  t.deepEqual(events, [])
  peers.check(3500, [queue(1, 10)])
  t.is(events.length, 1)
})

test('L19: peer-slow counts the calls that wait behind a blocked frame, although the send queue is empty', (t) => {
  const { peers, events } = scene(() => 'bravo')
  peers.check(SLOW_MS, [{ ...queue(1, 0), queuedBytes: 0 }, queue(1, SLOW_MS - 1)])
  t.deepEqual(events, [{ kind: 'peer-slow', peer: 'bravo', slow: true, queuedBytes: 100 }])
})
