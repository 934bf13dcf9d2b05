/** When a body leaves as one chunk, and what the receiver does with it. */

import test from 'ava'
import { DEFAULT_FLOW_SETTINGS } from '../../../src/core/transfer/outgoing.ts'
import { SINGLE_CHUNK_BYTES } from '../../../src/core/wire/limits.ts'
import type { Message, Reply } from '../../../src/core/wire/messages.ts'
import { End, LINE, settle } from './scene.ts'

const MIB = 1024 * 1024

function sizesOf(messages: readonly Message[]): number[] {
  return messages.flatMap((each) => (each.kind === 'chunk' ? [each.body.bytes.length] : []))
}

/** Two ends of a connection that has carried one body quickly. */
class Pair {
  now = 0
  sequence = 0
  readonly sender = new End(64 * MIB, DEFAULT_FLOW_SETTINGS)
  readonly receiver = new End(64 * MIB, DEFAULT_FLOW_SETTINGS)

  constructor({ takesSingleChunks = true, hasMark = true } = {}) {
    this.sender.transfers.open(LINE, 64 * MIB, takesSingleChunks)
    const speed = this.sender.transfers.fragmenterOf(LINE)!.throughput
    speed.sent(0, MIB, true)
    if (hasMark) speed.withdrawn(1, speed.takeMark(0, true)?.transfer ?? 0)
    this.carry(MIB)
  }

  offer(bytes: Uint8Array): void {
    this.sequence += 1
    const reply: Reply = { kind: 'reply', sequence: this.sequence, body: { type: 'raw', bytes } }
    this.sender.send(this.now, reply)
  }

  /** Carries one body. Returns whether it was a single chunk. */
  carry(sizeBytes: number, roundTripMs = 1): boolean {
    this.offer(Buffer.alloc(sizeBytes))
    const [first] = sizesOf(this.sender.sent)
    while (this.sender.sent.length > 0) {
      this.now += roundTripMs
      this.receiver.receive(this.now, this.sender.take())
      this.sender.receive(this.now, this.receiver.take())
    }
    if (this.receiver.arrived.pop()?.body.bytes.length !== sizeBytes) throw new Error('It did not arrive')
    return first === sizeBytes
  }
}

test('K20: a body is sent as a single chunk up to SINGLE_CHUNK_BYTES and twice the size confirmed so far', (t) => {
  const pair = new Pair()
  t.true(pair.carry(MIB))
  t.false(pair.carry(2 * MIB + 1))
  t.true(pair.carry(SINGLE_CHUNK_BYTES))
  t.false(pair.carry(SINGLE_CHUNK_BYTES + 1))
})

test('K20: a body is not sent as a single chunk to an older release or on an unmeasured connection', (t) => {
  t.false(new Pair({ takesSingleChunks: false }).carry(MIB))
  t.false(new Pair({ hasMark: false }).carry(MIB))
})

test('K20: single chunks stop after one slow transfer, and begin again after a fast one', (t) => {
  const pair = new Pair()
  t.deepEqual(
    [100, 100, 1, 1].map((roundTripMs) => pair.carry(MIB, roundTripMs)),
    [true, false, false, true],
  )
})

test('K20: single chunks stop 2 s after the last fast transfer, even if slower transfers continue', (t) => {
  const idle = new Pair()
  idle.now += 2000
  t.false(idle.carry(MIB))
  const slower = new Pair()
  const singles = Array.from({ length: 52 }, () => slower.carry(MIB, 40))
  t.deepEqual([singles[0], singles.at(-1)], [true, false])
})

test('K20: at most 4 MiB of single-chunk bodies are in flight without confirmation', (t) => {
  const pair = new Pair()
  pair.carry(SINGLE_CHUNK_BYTES)
  for (let count = 0; count < 6; count += 1) pair.offer(Buffer.alloc(SINGLE_CHUNK_BYTES))
  t.is(sizesOf(pair.sender.sent).length * SINGLE_CHUNK_BYTES, 4 * MIB)
  settle(pair.now, pair.sender, pair.receiver)
  t.is(pair.receiver.arrived.length, 6)
  t.is(pair.sender.count + pair.receiver.count, 0)
  t.true(pair.receiver.hasAllMemory(pair.now))
})

test("placeOf returns a view into the body's buffer only for the next expected chunk of an open transfer", (t) => {
  const { sender, receiver, now } = new Pair()
  const bytes = Buffer.alloc(2 * MIB, 'zmqnet')
  sender.send(now, { kind: 'reply', sequence: 9, body: { type: 'raw', bytes } })
  const [offer, first, second] = sender.take()
  const placeOf = (chunk, size = MIB) => receiver.transfers.incoming.placeOf(LINE, chunk, size)
  t.is(placeOf(first), undefined)
  receiver.receive(now, [offer])
  t.deepEqual([placeOf(second), placeOf(first, 2 * MIB + 1)], [undefined, undefined])
  const place = placeOf(first)
  place.set(first.body.bytes)
  receiver.receive(now, [{ ...first, body: { type: 'raw', bytes: place } }])
  t.is(placeOf(first), undefined)
  receiver.receive(now, [second])
  const { body } = receiver.arrived[0]
  t.true(body.bytes.buffer === place.buffer && bytes.equals(body.bytes))
  t.deepEqual([place.buffer.byteLength, placeOf(second)], [2 * MIB, undefined])
})

test('K20: a single chunk that is lost is sent again in ordinary chunks', (t) => {
  const { sender, receiver, ...pair } = new Pair()
  const bytes = Buffer.alloc(MIB, 'zmqnet')
  sender.send(pair.now, { kind: 'reply', sequence: 9, body: { type: 'raw', bytes } })
  t.deepEqual(sizesOf(sender.take()), [MIB])
  sender.transfers.wake(1000)
  receiver.receive(1000, sender.take())
  sender.receive(1000, receiver.take())
  t.deepEqual(sizesOf(sender.sent), [MIB / 2])
  settle(1000, sender, receiver)
  t.true(bytes.equals(receiver.arrived[0]?.body.bytes as Uint8Array))
})

test('K22: on a fast connection, a 4 MiB body is sent in chunks of 1 MiB with a window of 2 MiB', (t) => {
  const { sender, receiver, now } = new Pair()
  const bytes = Buffer.alloc(4 * MIB + 5, 'zmqnet!')
  sender.send(now, { kind: 'reply', sequence: 9, body: { type: 'raw', bytes } })
  const rounds = [0, 1, 2].map(() => {
    const sent = sender.take()
    receiver.receive(now, sent)
    sender.receive(now, receiver.take())
    return sizesOf(sent)
  })
  t.deepEqual(rounds, [[MIB, MIB], [MIB, MIB], [5]])
  t.true(bytes.equals(receiver.arrived[0]?.body.bytes as Uint8Array))
})

test('K22: the credit for the first window of a large body does not mark the connection as loaded', (t) => {
  const pair = new Pair()
  pair.carry(2 * MIB)
  t.false(pair.sender.transfers.isLoaded(pair.now))
})

test('K22: chunks stay below 1 MiB for an older release, a call with progress reports, or a slow link', (t) => {
  const [watched, slow] = [new Pair(), new Pair()]
  watched.sender.transfers.send(LINE, { kind: 'watch', sequence: 2 })
  slow.carry(MIB, 100)
  const sizes = [new Pair({ takesSingleChunks: false }), watched, slow].map((pair) => {
    pair.offer(Buffer.alloc(4 * MIB))
    return sizesOf(pair.sender.sent)[0]
  })
  t.deepEqual(sizes, [MIB / 2, MIB / 2, MIB / 8])
})

test('K22: at most 4 MiB are in flight, and small bodies do not wait for two large ones to finish', (t) => {
  const pair = new Pair()
  const { sender, receiver, now } = pair
  for (const size of [16, 16, 1, 3, 3]) pair.offer(Buffer.alloc(size * MIB))
  while (sender.sent.length > 0) {
    t.true(sizesOf(sender.sent).reduce((sum, size) => sum + size, 0) <= 4 * MIB)
    receiver.receive(now, sender.take())
    for (const credit of receiver.take()) sender.receive(now, [credit])
  }
  t.deepEqual(
    receiver.arrived.map(({ body }) => body.bytes.length / MIB),
    [1, 3, 3, 16, 16],
  )
})

test('K22: a body arrives without a retransmission timeout if its connection becomes slow during the transfer', (t) => {
  const pair = new Pair()
  t.false(pair.carry(8 * MIB, 200))
})

test('K22: after a 1 MiB chunk is lost, the transfer continues in ordinary chunks', (t) => {
  const { sender, receiver, now } = new Pair()
  const bytes = Buffer.alloc(4 * MIB, 'zmqnet!')
  sender.send(now, { kind: 'reply', sequence: 9, body: { type: 'raw', bytes } })
  receiver.receive(
    now,
    sender.take().filter((each) => each.kind !== 'chunk' || each.offset > 0),
  )
  sender.receive(now, receiver.take())
  t.deepEqual(sizesOf(sender.sent), [MIB / 2])
  settle(now, sender, receiver)
  t.true(bytes.equals(receiver.arrived[0]?.body.bytes as Uint8Array))
})

test('K3, K20: a single-chunk body that the receiver declines is dropped, and leaves no transfer', (t) => {
  const pair = new Pair()
  pair.receiver.wants = () => false
  pair.offer(Buffer.alloc(MIB))
  settle(pair.now, pair.sender, pair.receiver)
  t.is(pair.receiver.arrived.length + pair.sender.count + pair.receiver.count, 0)
})

test('K21: WATCH is not sent to a peer that runs an older release', (t) => {
  const { sender } = new Pair({ takesSingleChunks: false })
  sender.transfers.send(LINE, { kind: 'watch', sequence: 1 })
  t.deepEqual(sender.take(), [])
})

test('K20: awaitsWideChunk is true for 8 s while a single-chunk body is unconfirmed', (t) => {
  const pair = new Pair()
  const explains = (afterMs) => pair.sender.transfers.outgoing.awaitsWideChunk(pair.now + afterMs, LINE)
  t.false(explains(0))
  pair.offer(Buffer.alloc(MIB))
  t.deepEqual([7900, 8000].map(explains), [true, false])
})
