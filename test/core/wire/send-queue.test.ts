/**
 * The queue in front of a connection, compared with a simple twin that searches a plain list.
 */

import test from 'ava'
import fc from 'fast-check'
import { sizeOf } from '../../../src/core/wire/batch.ts'
import { EXTERNAL_BODY_BYTES } from '../../../src/core/wire/limits.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import { QUEUE_LIMITS, SendQueue } from '../../../src/core/wire/send-queue.ts'
import { bodyOf, reply, request } from '../../support/samples.ts'

const LIMITS = { maxBytes: 20_000, maxItems: 6, frameBytes: 10_000 }

const laneOf = ({ kind }: Message): number => (kind === 'ack' ? 0 : kind === 'chunk' ? 2 : 1)
const bytesOf = (messages: readonly Message[]): number =>
  messages.reduce((sum, each) => sum + sizeOf(each), 0)
const isLarge = (message: Message): boolean =>
  'body' in message && message.body.bytes.length >= EXTERNAL_BODY_BYTES

class Twin {
  list: Message[] = []

  push(added: Message): boolean {
    const lane = [...this.list.filter((each) => laneOf(each) === laneOf(added)), added]
    const isFull = bytesOf(lane) > LIMITS.maxBytes || lane.length > LIMITS.maxItems
    if (isFull && (added.kind === 'reply' || added.kind === 'ack')) return false
    this.list = [...this.list, added].sort((a, b) => laneOf(a) - laneOf(b))
    return true
  }

  take(): Message[] {
    const fits = (some: Message[]): boolean => bytesOf(some) <= LIMITS.frameBytes && !some.some(isLarge)
    let count = this.list.length
    while (count > 1 && !fits(this.list.slice(0, count))) count -= 1
    return this.list.splice(0, count)
  }

  expire(now: number): Message[] {
    const expired = this.list.filter((each) => each.kind === 'request' && each.expiresAt <= now)
    this.list = this.list.filter((each) => !expired.includes(each))
    return expired
  }

  drain(): Message[] {
    return this.list.splice(0)
  }
}

const anyBody = fc.constantFrom(
  ...[1, 100, 3000, EXTERNAL_BODY_BYTES - 1, EXTERNAL_BODY_BYTES].map((size) => bodyOf(size)),
)
const anyStep = fc.oneof(
  fc.tuple(anyBody, fc.nat(60)).map(([body, expiresAt]): Message => request(1, { body, expiresAt })),
  anyBody.map((body): Message => reply(1, body)),
  anyBody.map((body): Message => ({ kind: 'chunk', transfer: 1, offset: 0, body })),
  fc.nat().map((): Message => ({ kind: 'ack', ranges: [] })),
  fc.constantFrom('take', 'take', 'take', 'expire', 'expire', 'drain'),
)

/** Equal as lists of the very same objects. */
function same(a: readonly Message[], b: readonly Message[]): boolean {
  return a.length === b.length && a.every((each, index) => each === b[index])
}

test('SendQueue matches a simple reference model in order, batching, limits and expiry', (t) => {
  const property = fc.property(fc.array(anyStep, { maxLength: 80, size: 'max' }), (steps) => {
    const queue = new SendQueue(LIMITS)
    const twin = new Twin()
    return steps.every((step, now) => {
      const isSame =
        typeof step === 'string'
          ? same(queue[step](now), twin[step](now))
          : queue.push(step) === twin.push(step)
      const isTooLate = twin.list.some((each) => each.kind === 'request' && each.expiresAt < queue.expiresAt)
      return isSame && !isTooLate && queue.size === twin.list.length && queue.bytes === bytesOf(twin.list)
    })
  })
  t.notThrows(() => fc.assert(property, { seed: 20_260, numRuns: 500 }))
})

test('SendQueue.take fills a frame exactly up to frameBytes', (t) => {
  const message = reply(1, bodyOf(1000))
  const queue = new SendQueue({ ...QUEUE_LIMITS, frameBytes: 64 * sizeOf(message) })
  for (let count = 0; count < 70; count += 1) queue.push(message)
  t.deepEqual([queue.take().length, queue.take().length, queue.take().length], [64, 6, 0])
})

test('SendQueue.expiresAt is the earliest expiry among the queued messages', (t) => {
  const queue = new SendQueue()
  for (const expiresAt of [300, 100, 200]) queue.push(request(1, { expiresAt }))
  t.deepEqual([queue.expiresAt, queue.expire(100).length, queue.expiresAt], [100, 1, 200])
  t.deepEqual([queue.take().length, queue.expiresAt], [2, Number.POSITIVE_INFINITY])
})
