/**
 * The ways out, over a transport that answers when the test says so: what leaves together, what comes back
 * and why.
 */

import { mock } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import test from 'ava'
import type { Clock } from '../../../src/base/clock.ts'
import type { ConnectionId } from '../../../src/base/ids.ts'
import { decodeFrames } from '../../../src/core/wire/batch.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import { SendQueue } from '../../../src/core/wire/send-queue.ts'
import { SendQueues } from '../../../src/node/runtime/send-queues.ts'
import type { SendResult, Transport } from '../../../src/transport/transport.ts'
import { bodyOf, connection, reply, request, send } from '../../support/samples.ts'

const LINE = connection(1)

/** A transport whose sends stay pending until the test ends them. */
class Wire {
  now = 0
  readonly sent: { readonly to: ConnectionId; readonly sequences: number[]; readonly kinds: string[] }[] = []
  readonly news: string[] = []
  laterCount = 0
  roomCount = 0
  /** The callback of each send, which lives as long as its queue. */
  readonly callbacks: WeakRef<object>[] = []
  #pending: ((result: SendResult) => void)[] = []
  readonly sendQueues: SendQueues

  constructor() {
    const transport = {
      send: (to: ConnectionId, frames: readonly Uint8Array[], done: (result: SendResult) => void) => {
        const { messages } = decodeFrames(frames, this.now)
        this.sent.push({ to, sequences: messages.map(sequenceOf), kinds: messages.map(({ kind }) => kind) })
        this.#pending.push(done)
        this.callbacks.push(new WeakRef(done))
      },
    } as Partial<Transport> as Transport
    const clock = { now: () => this.now } as Partial<Clock> as Clock
    this.sendQueues = new SendQueues(transport, clock, {
      unsent: (_to, messages, cause) => this.news.push(`${cause} ${messages.map(sequenceOf).join(' ')}`),
      gone: () => this.news.push('gone'),
      onCapacity: () => {
        this.roomCount += 1
      },
      pendingCount: () => 0,
      fragmenterOf: () => undefined,
      flushLater: () => {
        this.laterCount += 1
      },
    })
  }

  /** Ends the oldest pending send. */
  end(result: SendResult): void {
    const done = this.#pending.shift()
    if (done === undefined) throw new Error('nothing is pending')
    done(result)
  }

  push(sequence: number, sizeBytes = 0, expiresAt = 1000, to = LINE): void {
    const message = request(sequence, { body: bodyOf(sizeBytes), expiresAt, deadlineAt: 1_000_000 })
    this.sendQueues.push(to, message)
  }

  /** Pushes one-way messages with bodies of these sizes, numbered from `first` on. */
  pushSends(first: number, ...sizesBytes: readonly number[]): void {
    for (const [index, sizeBytes] of sizesBytes.entries()) {
      this.sendQueues.push(LINE, send(first + index, { body: bodyOf(sizeBytes) }))
    }
  }

  /** The numbers of what was sent since the last call, one list for each message of the transport. */
  takeSent(): number[][] {
    return this.sent.splice(0).map(({ sequences }) => sequences)
  }

  /** The kinds of what was sent likewise. */
  takeKinds(): string[][] {
    return this.sent.splice(0).map(({ kinds }) => kinds)
  }

  takeNews(): string[] {
    return this.news.splice(0)
  }
}

function sequenceOf(message: Message): number {
  return 'sequence' in message ? message.sequence : 0
}

test('SendQueues batches messages until flush(), and those pushed during a pending send go in the next batch', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.push(2)
  t.deepEqual(wire.takeSent(), [], 'nothing leaves inside of push')
  wire.sendQueues.flush()
  wire.push(3)
  wire.push(4)
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[1, 2]])
  t.false(wire.sendQueues.isIdle)
  wire.end('sent')
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[3, 4]])
  wire.end('sent')
  t.true(wire.sendQueues.isIdle)
  t.is(wire.sendQueues.messagesSent, 4)
  t.is(wire.sendQueues.framesSent, 2)
  t.is(wire.sendQueues.deadline, Number.POSITIVE_INFINITY)
})

test('SendQueues sends a cancel after the request that it cancels', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.push(2)
  wire.sendQueues.push(LINE, { kind: 'cancel', sequence: 2 })
  wire.sendQueues.push(LINE, { kind: 'ack', ranges: [] })
  wire.sendQueues.flush()
  t.deepEqual(
    wire.sent.flatMap(({ kinds }) => kinds),
    ['ack', 'request', 'request', 'cancel'],
  )
})

test('a pending send on one connection does not delay another connection', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.push(2, 0, 1000, connection(2))
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[1], [2]])
})

test('SendQueues never drops one-way messages for lack of capacity, since their senders limit them', (t) => {
  const wire = new Wire()
  const sizes = Array<number>(20).fill(1024 * 1024)
  wire.pushSends(1, ...sizes)
  wire.sendQueues.flush()
  for (const _ of sizes) {
    wire.end('sent')
    wire.sendQueues.flush()
  }
  t.deepEqual(
    wire.takeSent().flat(),
    Array.from(sizes, (_, index) => index + 1),
  )
  t.deepEqual([wire.takeNews(), wire.sendQueues.messagesDropped], [[], 0])
})

test('a full send queue refuses a reply, and calls onCapacity once it is half empty', (t) => {
  const wire = new Wire()
  const taken = Array.from({ length: 10 }, (_, index) =>
    wire.sendQueues.push(LINE, reply(index + 1, bodyOf(1024 * 1024))),
  )
  t.deepEqual(taken, [...Array<boolean>(7).fill(true), false, false, false])
  wire.sendQueues.flush()
  t.deepEqual(
    [wire.takeNews(), wire.sendQueues.messagesDropped],
    [[], 0],
    'nothing is given back, nothing is lost',
  )
  t.true(wire.sendQueues.push(LINE, reply(11)), 'a small one has room')
  for (let count = 1; count <= 2; count += 1) {
    wire.end('sent')
    t.is(wire.roomCount, 0)
  }
  wire.end('sent')
  t.is(wire.roomCount, 1)
  t.true(wire.sendQueues.push(LINE, reply(8, bodyOf(1024 * 1024))))
  for (let count = 4; count <= 9; count += 1) {
    wire.end('sent')
    wire.sendQueues.flush()
  }
  t.deepEqual([wire.takeSent(), wire.roomCount], [[[1], [2], [3], [4], [5], [6], [7], [11], [8]], 1])
})

test('a message that expires in the send queue is reported as expired and is not sent', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.push(2, 0, 50)
  wire.push(3)
  wire.now = 50
  wire.sendQueues.wake(50)
  t.deepEqual(wire.takeNews(), ['expired 2'])
  wire.end('sent')
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[1], [3]])
})

test("SendQueues reports a lost connection before it returns that connection's unsent messages", (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.push(2)
  wire.end('gone')
  t.deepEqual(wire.takeNews(), ['gone', 'down 1', 'down 2'])
  t.true(wire.sendQueues.isIdle)
  t.is(wire.sendQueues.messagesDropped, 0, 'they may be sent again')
})

test('a send to a full socket is retried in the next 16 turns, and then with a backoff of up to 16 ms', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  const pauses: number[] = []
  for (let count = 1; count <= 23; count += 1) {
    t.deepEqual(wire.takeSent(), [[1]])
    wire.end('full')
    const { deadline } = wire.sendQueues
    if (deadline === Number.POSITIVE_INFINITY) {
      wire.sendQueues.flush()
      continue
    }
    pauses.push(deadline - wire.now)
    wire.sendQueues.flush()
    wire.sendQueues.wake(deadline - 1)
    t.deepEqual(wire.takeSent(), [], 'not before its time')
    wire.now = deadline
    wire.sendQueues.wake(deadline)
  }
  t.deepEqual(pauses, [1, 2, 4, 8, 16, 16, 16])
})

test('messages queued behind one that hit a full socket are sent after its retry', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.end('full')
  wire.push(2)
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[1], [1]])
  wire.end('sent')
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent(), [[2]])
  wire.end('sent')
  t.true(wire.sendQueues.isIdle)
  t.is(wire.sendQueues.deadline, Number.POSITIVE_INFINITY)
})

test('SendQueues.clear() returns the blocked and queued messages as unsent', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.end('full')
  wire.push(2)
  wire.sendQueues.clear(LINE)
  t.deepEqual(wire.takeNews(), ['down 1 2'])
  t.is(wire.sendQueues.deadline, Number.POSITIVE_INFINITY)
  t.true(wire.sendQueues.isIdle)
})

test('SendQueues.clear() does not report a message as unsent while its send is still pending', (t) => {
  const wire = new Wire()
  wire.push(1)
  wire.sendQueues.flush()
  wire.push(2)
  wire.sendQueues.clear(LINE)
  t.deepEqual(wire.takeNews(), ['down 2'])
  t.false(wire.sendQueues.isIdle)
  wire.end('sent')
  t.true(wire.sendQueues.isIdle)
  t.deepEqual(wire.takeNews(), [])
})

test('SendQueues keeps a bounded number of idle queues after 40,000 connections', async (t) => {
  const wire = new Wire()
  for (let number = 1; number <= 40_000; number += 1) {
    wire.push(1, 0, 1000, connection(number))
    wire.sendQueues.flush()
    wire.end('sent')
  }
  t.true(wire.sendQueues.isIdle)
  // A WeakRef holds its target until the end of the task that made it.
  await setImmediate()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  const { length } = wire.callbacks.filter((callback) => callback.deref() !== undefined)
  t.true(length <= 32_768, `${length} queues are left`)
  wire.push(2, 0, 1000, connection(5))
  wire.sendQueues.flush()
  t.deepEqual(wire.takeSent().at(-1), [2])
})

test('heartbeats and requests overtake queued chunks, but a repeated transfer offer does not', (t) => {
  const wire = new Wire()
  const chunk = (offset: number): Message => {
    return { kind: 'chunk', transfer: 1, offset, body: bodyOf(100_000) }
  }
  const head = { ...request(9), body: { type: 'raw', bytes: new Uint8Array(0) } } as const
  for (const offset of [1, 2]) wire.sendQueues.push(LINE, chunk(offset))
  wire.sendQueues.push(LINE, { kind: 'offer', transfer: 1, totalBytes: 9, head, isRepeat: true })
  wire.sendQueues.flush()
  wire.push(1)
  wire.sendQueues.push(LINE, { kind: 'offer', transfer: 2, totalBytes: 9, head, isRepeat: false })
  wire.sendQueues.push(LINE, { kind: 'decline', transfer: 3 })
  wire.sendQueues.push(LINE, { kind: 'credit', transfer: 3, receivedBytes: 0, limitBytes: 9, goBack: false })
  const load = { loopDelayMs: 0, tickMs: 500, hash: 0 }
  wire.sendQueues.push(LINE, {
    kind: 'heartbeat',
    number: 1,
    wantsReply: false,
    hearsNothing: false,
    ...load,
  })
  for (let count = 0; count < 3; count += 1) wire.end('sent')
  wire.sendQueues.flush()
  wire.end('sent')
  t.deepEqual(wire.takeKinds(), [
    ['chunk'],
    ['credit', 'heartbeat', 'request', 'offer', 'decline'],
    ['chunk'],
    ['offer'],
  ])
})

test('L19: SendQueues.waiting() reports the start time and queued bytes of a blocked send, until clear()', (t) => {
  const wire = new Wire()
  wire.now = 100
  wire.push(1, 60_000)
  wire.push(2, 60_000)
  wire.sendQueues.flush()
  const [waiting] = [...wire.sendQueues.waiting()]
  t.like(waiting, { connection: LINE, since: 100 })
  t.true((waiting?.queuedBytes ?? 0) > 60_000)
  wire.now = 200
  wire.end('full')
  t.is([...wire.sendQueues.waiting()][0]?.since, 100, 'to be tried again is to wait on')
  wire.sendQueues.clear(LINE)
  t.deepEqual([...wire.sendQueues.waiting()], [])
})

test.serial('SendQueues.wake() visits only queues that have messages', (t) => {
  const wire = new Wire()
  const pushes = mock.method(SendQueue.prototype, 'push')
  t.teardown(() => mock.reset())
  for (let number = 2; number <= 100; number += 1) {
    wire.push(1, 0, 1000, connection(number))
    wire.sendQueues.flush()
    wire.end('sent')
  }
  t.is(pushes.mock.callCount(), 99)
  for (const call of pushes.mock.calls)
    Object.defineProperty(call.this, 'expiresAt', { get: () => t.fail('an idle queue was visited') })
  wire.push(2)
  wire.sendQueues.wake(1000)
  t.deepEqual(wire.news, ['expired 2'])
})

test('flushed messages that did not fit in one frame are sent without another flush()', (t) => {
  const wire = new Wire()
  for (const sequence of [1, 2, 3]) wire.push(sequence, 9000)
  wire.sendQueues.flush()
  wire.end('sent')
  wire.end('sent')
  t.deepEqual(
    wire.sent.map(({ sequences }) => sequences),
    [[1], [2], [3]],
  )
})
