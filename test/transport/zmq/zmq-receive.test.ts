/** The receive loop, on a socket that is only a list of messages: it is fair, survives throws, and ends. */

import test from 'ava'
import { ReadSlice } from '../../../src/event-loop/read-slice.ts'
import { TURN } from '../../../src/event-loop/turn-budget.ts'
import { describeError } from '../../../src/transport/os/error-text.ts'
import { receiveAll } from '../../../src/transport/zmq/zmq-receive.ts'

/** A socket that has `count` messages at once, and is closed when they are read. */
function socketOf(count: number): { closed: boolean; receive(): Promise<Buffer[]> } {
  let left = count
  return {
    closed: false,
    receive(): Promise<Buffer[]> {
      left -= 1
      if (left >= 0) return Promise.resolve([Buffer.from(String(count - left - 1))])
      this.closed = true
      return Promise.reject(Object.assign(new Error('closed'), { code: 'EAGAIN' }))
    },
  }
}

test('receiveAll delivers all messages in order, and reports no error when the socket closes', async (t) => {
  const seen: string[] = []
  await receiveAll(socketOf(1000), (frames) => seen.push(String(frames[0])), t.fail)
  t.deepEqual(
    seen,
    Array.from({ length: 1000 }, (_, index) => String(index)),
  )
})

test('receiveAll yields to the event loop although more messages are always waiting', async (t) => {
  const count = 2 * TURN.maxMs
  const socket = socketOf(count)
  let [delivered, beforeTurn] = [0, 0]
  setImmediate(() => {
    beforeTurn = delivered
    socket.closed = true
  })
  // Each message takes a millisecond, so they outlast the longest turn that a stall can earn.
  const deliver = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1) && ++delivered
  await receiveAll(socket, deliver, t.fail)
  t.true(beforeTurn > 0 && beforeTurn < count, `${beforeTurn} messages without a turn`)
})

test('a ReadSlice is spent after 256 messages, even if they take no time', (t) => {
  const slice = new ReadSlice(() => {})
  for (let count = 1; count < 256; count += 1) slice.spend(0)
  t.false(slice.isSpent)
  slice.spend(0)
  t.true(slice.isSpent)
})

test('a ReadSlice is spent after two messages that take 9 ms together', (t) => {
  const slice = new ReadSlice(() => {})
  slice.spend(7)
  t.false(slice.isSpent)
  slice.spend(2)
  t.true(slice.isSpent)
})

test('receiveAll reports each exception of its listener, and still delivers all messages', async (t) => {
  const seen: string[] = []
  const faults: string[] = []
  const deliver = (frames: Buffer[]): void => {
    seen.push(String(frames[0]))
    throw new Error('a bug')
  }
  await receiveAll(socketOf(3), deliver, (text) => faults.push(text))
  t.deepEqual(seen, ['0', '1', '2'])
  t.is(faults.length, 3)
  t.regex(faults[0] as string, /^The listener threw on a message: Error: a bug\n\s+at /)
})

test('receiveAll reports a receive error on an open socket, and retries', async (t) => {
  const socket = socketOf(1)
  const receive = socket.receive.bind(socket)
  let calls = 0
  socket.receive = () => {
    calls += 1
    return calls === 1
      ? Promise.reject(Object.assign(new Error('interrupted'), { code: 'EINTR' }))
      : receive()
  }
  const seen: string[] = []
  const faults: string[] = []
  await receiveAll(
    socket,
    (frames) => seen.push(String(frames[0])),
    (text) => faults.push(text),
  )
  t.deepEqual([seen, faults], [['0'], ['Receiving failed: interrupted (EINTR)']])
})

test('describeError gives message and code for a system error, the stack for other errors, and a string as is', (t) => {
  t.is(describeError(Object.assign(new Error('no'), { code: 'EX' })), 'no (EX)')
  t.regex(describeError(new Error('bug')), /bug\n\s+at /)
  t.is(describeError('thrown text'), 'thrown text')
})
