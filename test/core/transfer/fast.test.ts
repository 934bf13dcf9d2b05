/** The sizes of chunks and windows follow the speed of the connection. */

import test from 'ava'
import { DEFAULT_FLOW_SETTINGS } from '../../../src/core/transfer/outgoing.ts'
import type { Reply } from '../../../src/core/wire/messages.ts'
import { End } from './scene.ts'

const KIB = 1024
const BODY = Buffer.alloc(4096 * KIB, 'zmqnet')
const { fast: _, ...PLAIN_PACE } = DEFAULT_FLOW_SETTINGS

class Pair {
  now = 0
  readonly sender = new End(BODY.length, DEFAULT_FLOW_SETTINGS)
  readonly receiver: End

  constructor(receiverPace = DEFAULT_FLOW_SETTINGS) {
    this.receiver = new End(BODY.length, receiverPace)
  }

  /** Carries one body without any timer. Returns the sizes of its chunks and the most in flight, in KiB. */
  carry(roundTripMs: number): { chunks: number[]; inFlight: number } {
    const { sender, receiver } = this
    const reply = { kind: 'reply', sequence: this.now, body: { type: 'raw', bytes: BODY } } as Reply
    const chunks: number[] = []
    let inFlight = 0
    sender.send(this.now, reply)
    while (sender.sent.length > 0) {
      const sent = sender.take()
      const sizes = sent.flatMap((each) => (each.kind === 'chunk' ? [each.body.bytes.length / KIB] : []))
      const total = sizes.reduce((sum, size) => sum + size, 0)
      chunks.push(...sizes)
      inFlight = Math.max(inFlight, total)
      this.now += roundTripMs
      receiver.receive(this.now, sent)
      sender.receive(this.now, receiver.take())
    }
    if (receiver.arrived.pop()?.body.bytes.every((byte, index) => byte === BODY[index]) !== true)
      throw new Error('The body did not arrive as it was sent')
    return { chunks: [...new Set(chunks)], inFlight }
  }
}

test('K7: chunks and windows are large only while the connection is fast', (t) => {
  const pair = new Pair()
  t.deepEqual(pair.carry(100), { chunks: [128], inFlight: 512 })
  pair.carry(1)
  t.deepEqual(pair.carry(1), { chunks: [512], inFlight: 1024 })
  pair.carry(100)
  t.deepEqual(pair.carry(100), { chunks: [128], inFlight: 512 })
})

test('K6: large chunks stay within the credit of a receiver that does not enlarge its window', (t) => {
  const pair = new Pair(PLAIN_PACE)
  pair.carry(1)
  t.deepEqual(pair.carry(1), { chunks: [512], inFlight: 512 })
})
