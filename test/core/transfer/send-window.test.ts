/** How the window of a connection follows its link, and what travels within it. */

import test from 'ava'
import { DEFAULT_FLOW_SETTINGS } from '../../../src/core/transfer/outgoing.ts'
import { CAPABILITY_BURSTS, CAPABILITY_WINDOW } from '../../../src/core/wire/limits.ts'
import { send } from '../../support/samples.ts'
import { End, LINE, settle } from './scene.ts'

const [KIB, MIB] = [2 ** 10, 2 ** 20]
const sizesOf = (messages) =>
  messages.flatMap(({ kind, body }) => (kind === 'chunk' ? body.bytes.length : []))
const sum = (sizes) => sizes.reduce((total, size) => total + size, 0)
const sendOf = (sequence, bytes) =>
  send(sequence, { body: { type: 'raw', bytes: Buffer.alloc(bytes) }, expiresAt: 60_000 })

class Pair {
  now = 0
  sequence = 0
  turnMs = 0

  constructor({ capabilities = CAPABILITY_BURSTS | CAPABILITY_WINDOW, maxBodyBytes = 64 * MIB } = {}) {
    this.sender = new End(maxBodyBytes, { ...DEFAULT_FLOW_SETTINGS, turnMs: () => this.turnMs })
    this.receiver = new End(maxBodyBytes, DEFAULT_FLOW_SETTINGS)
    for (const end of [this.sender, this.receiver]) end.transfers.open(LINE, maxBodyBytes, capabilities)
  }

  offer(bytes) {
    this.sender.send(this.now, { kind: 'reply', sequence: ++this.sequence, body: { type: 'raw', bytes } })
  }

  /** Carries a body over a link with one queue. Returns its chunks, and the bytes in flight at each credit. */
  carry(sizeBytes, { bytesPerMs = 1e6, roundTripMs = 1, readsEveryMs = 1 } = {}) {
    const { sender, receiver } = this
    const seen = { chunks: [], inFlight: [], startedAt: this.now }
    const line = []
    let freeAt = this.now
    this.offer(Buffer.alloc(sizeBytes))
    for (;;) {
      for (const message of sender.take()) {
        freeAt = Math.max(freeAt, this.now) + sum(sizesOf([message])) / bytesPerMs
        line.push({ message, answeredAt: freeAt + roundTripMs })
        seen.chunks.push(...sizesOf([message]))
      }
      if (line.length === 0) break
      seen.inFlight.push(sum(sizesOf(line.map(({ message }) => message))))
      const { message, answeredAt } = line.shift()
      this.now = Math.ceil(answeredAt / readsEveryMs) * readsEveryMs
      receiver.receive(this.now, [message])
      sender.receive(this.now, receiver.take())
    }
    if (receiver.arrived.pop()?.body.bytes.length !== sizeBytes) throw new Error('It did not arrive')
    return { ...seen, ms: this.now - seen.startedAt }
  }
}

function fastPair(options) {
  const pair = new Pair(options)
  for (let count = 0; count < 3; count += 1) pair.carry(2 * MIB)
  return pair
}

const THIN = { bytesPerMs: 125 }

test('K21: on a fast link, 1 MiB is one chunk, and a larger body keeps 2 MiB in flight', (t) => {
  const pair = fastPair()
  t.deepEqual(pair.carry(MIB).chunks, [MIB])
  t.is(Math.max(...pair.carry(16 * MIB).inFlight), 2 * MIB)
  t.false(pair.sender.transfers.isLoaded(pair.now))
})

test('K21: after a fast link has fallen to 1 Mbit/s in a pause, it holds at most 1.2 s of a body', (t) => {
  const pair = fastPair()
  pair.now += 2001
  const { inFlight, ms } = pair.carry(2 * MIB, THIN)
  t.true(Math.max(...inFlight) <= 1200 * THIN.bytesPerMs)
  t.true(ms < (1.02 * 2 * MIB) / THIN.bytesPerMs)
})

test('K21: the window shrinks when the link falls between two bodies without a pause', (t) => {
  const { inFlight } = fastPair().carry(8 * MIB, THIN)
  t.true(Math.max(...inFlight.slice(-100)) <= 64 * KIB)
})

test('K21: credits that bunch up on their way back do not widen the window of a thin link', (t) => {
  const pair = new Pair()
  const { sender, receiver } = pair
  pair.offer(Buffer.alloc(4 * MIB))
  const flights = Array.from({ length: 6 }, () => {
    const flight = sender.take()
    for (const message of flight) {
      pair.now += Math.ceil(sum(sizesOf([message])) / THIN.bytesPerMs)
      receiver.receive(pair.now, [message])
    }
    sender.receive(pair.now, receiver.take())
    return sum(sizesOf(flight))
  })
  t.true(Math.max(...flights) <= 256 * KIB, `${flights}`)
})

test('K21: a receiver that reads only every 30 ms does not widen the window beyond its link', (t) => {
  const pair = new Pair()
  const { inFlight } = pair.carry(40 * MIB, { bytesPerMs: 12_500, readsEveryMs: 30 })
  t.true(Math.max(...inFlight.slice(-50)) <= 1.5 * MIB, `${Math.max(...inFlight.slice(-50))}`)
})

test('K21: a sender with turns of 400 ms gets 8 MiB a turn to a receiver that takes 10 ms for each', (t) => {
  const pair = fastPair()
  const { sender, receiver } = pair
  pair.turnMs = 400
  for (let turn = 0; turn < 20; turn += 1) {
    for (let count = 0; count < 8; count += 1) sender.send(pair.now, sendOf(++pair.sequence, MIB))
    let readAt = pair.now
    for (const message of sender.take()) {
      readAt += (10 * sum(sizesOf([message]))) / MIB
      receiver.receive(readAt, [message])
    }
    pair.now += pair.turnMs
    sender.receive(pair.now, receiver.take())
  }
  t.true(receiver.arrived.length >= 19 * 8, `${receiver.arrived.length} of 160`)
})

test('K21: long turns widen the window of a thin link only to what it carries in about two turns', (t) => {
  const pair = new Pair()
  pair.turnMs = 400
  const { inFlight } = pair.carry(4 * MIB, THIN)
  t.true(Math.max(...inFlight.slice(-100)) <= 2 * pair.turnMs * THIN.bytesPerMs)
})

test('K21: the window fills a distant link', (t) => {
  const { ms } = new Pair().carry(60e6, { bytesPerMs: 12_500, roundTripMs: 300 })
  t.true(ms < 60e6 / 12_500 + 5 * 300)
})

test('K22: a transfer gets its rate back when other traffic has made the round trip a second long', (t) => {
  const pair = new Pair()
  pair.carry(MIB, { bytesPerMs: 600, roundTripMs: 10 })
  const { ms } = pair.carry(8e6, { bytesPerMs: 600, roundTripMs: 1000 })
  t.true(ms < (2 * 8e6) / 600, `${ms} ms`)
})

test('K6, K7: a receiver without a window gets chunks of at most 512 KiB, within its credit', (t) => {
  const pair = fastPair({ capabilities: CAPABILITY_BURSTS })
  const { chunks, inFlight } = pair.carry(4 * MIB)
  t.deepEqual([Math.max(...chunks), Math.max(...inFlight)], [MIB / 2, MIB])
  pair.now += 2001
  const slow = pair.carry(2 * MIB, THIN)
  t.deepEqual([Math.max(...slow.chunks), Math.max(...slow.inFlight)], [128 * KIB, MIB / 2])
})

test('K20: the transfers of a connection take turns, so small bodies do not wait for large ones', (t) => {
  const pair = fastPair()
  const { sender, receiver, now } = pair
  for (const size of [16, 16, 1, 3, 3]) pair.offer(Buffer.alloc(size * MIB))
  settle(now, sender, receiver)
  t.deepEqual(
    receiver.arrived.map(({ body }) => body.bytes.length / MIB),
    [1, 3, 3, 16, 16],
  )
  t.is(sender.count + receiver.count, 0)
  t.true(receiver.hasAllMemory(now))
})

test('a chunk that holds a whole body becomes that body, without a copy', (t) => {
  const pair = fastPair()
  const bytes = Buffer.alloc(MIB)
  pair.offer(bytes)
  settle(pair.now, pair.sender, pair.receiver)
  t.is(pair.receiver.arrived[0].body.bytes.buffer, bytes.buffer)
})

test("placeOf returns a view into the body's buffer only for the next expected chunk of an open transfer", (t) => {
  const pair = fastPair()
  const { sender, receiver, now } = pair
  const bytes = Buffer.alloc(2 * MIB, 'zmqnet')
  pair.offer(bytes)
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

for (const size of [1, 4])
  test(`K12: a body of ${size} MiB arrives although its first large chunk is lost`, (t) => {
    const pair = fastPair()
    const { sender, receiver, now } = pair
    const bytes = Buffer.alloc(size * MIB, 'zmqnet!')
    pair.offer(bytes)
    sender.sent = sender.sent.filter(({ kind, offset }) => kind !== 'chunk' || offset > 0)
    settle(now, sender, receiver)
    sender.transfers.wake(now + 1000)
    settle(now + 1000, sender, receiver)
    t.true(bytes.equals(receiver.arrived[0].body.bytes))
  })

test('K3, K20: a body of one chunk that the receiver declines is dropped, and leaves no transfer', (t) => {
  const pair = fastPair()
  pair.receiver.wants = () => false
  pair.offer(Buffer.alloc(MIB))
  settle(pair.now, pair.sender, pair.receiver)
  t.is(pair.receiver.arrived.length + pair.sender.count + pair.receiver.count, 0)
})

test('K20: awaitsLargeChunk is true for 8 s while a large chunk is unconfirmed', (t) => {
  const pair = fastPair()
  const explains = (afterMs) => pair.sender.transfers.outgoing.awaitsLargeChunk(pair.now + afterMs, LINE)
  t.false(explains(0))
  pair.offer(Buffer.alloc(MIB))
  t.deepEqual([7900, 8000].map(explains), [true, false])
})

test('K24: a large one-way message does not overtake an earlier one that waits for receiver memory', (t) => {
  const { sender, receiver, now } = fastPair({ maxBodyBytes: 2 * MIB })
  for (const [index, size] of [2, 1, 2, 1 / 64, 0.5].entries())
    sender.send(now, sendOf(index + 1, size * MIB))
  // The send queue lets offers pass chunks.
  sender.sent.sort((one, other) => Number(one.kind === 'chunk') - Number(other.kind === 'chunk'))
  settle(now, sender, receiver)
  sender.transfers.wake(now + 500)
  settle(now + 500, sender, receiver)
  t.deepEqual(
    receiver.arrived.map(({ sequence }) => sequence),
    [1, 2, 3, 4, 5],
  )
})

test('K24: a large one-way message is offered only after all chunks of the previous one are queued', (t) => {
  const { sender } = new Pair()
  for (const sequence of [1, 2]) sender.send(0, sendOf(sequence, MIB))
  t.is(sender.takeOf('offer').length, 1)
})
