/**
 * What the vectors do not show of single messages: deadlines, long texts, unknown kinds, and the bugs of
 * zmqnet itself that are assertions.
 */

import test from 'ava'
import { decodeFrames, pack } from '../../../src/core/wire/batch.ts'
import { KINDS } from '../../../src/core/wire/kinds.ts'
import { FOREVER_MS } from '../../../src/core/wire/limits.ts'
import type { Message, Reject, Request } from '../../../src/core/wire/messages.ts'
import { hello, request } from '../../support/samples.ts'

const REQUEST: Request = request(1, { deadlineAt: 0 })

function again(message: Message, encodedAt: number, decodedAt: number): Message | undefined {
  return decodeFrames(pack(encodedAt, [message]), decodedAt).messages[0]
}

function deadlineAfter(deadlineAt: number, encodedAt: number, decodedAt: number): number {
  return (again({ ...REQUEST, deadlineAt }, encodedAt, decodedAt) as Request).deadlineAt
}

test("B15: a deadline is sent as the remaining time, and rebased on the receiver's clock", (t) => {
  t.is(deadlineAfter(1_000, 400, 70_000), 70_600)
})

test('B15: the time until a deadline is rounded up to whole milliseconds, and is 0 once it has passed', (t) => {
  t.is(deadlineAfter(1_000.2, 1_000, 0), 1)
  t.is(deadlineAfter(1_000, 1_001, 50), 50)
  t.is(deadlineAfter(Number.NEGATIVE_INFINITY, 0, 50), 50)
})

test('B15: a deadline that is infinite or more than 8,900 years away is decoded as Infinity', (t) => {
  t.is(deadlineAfter(Number.POSITIVE_INFINITY, 7, 9), Number.POSITIVE_INFINITY)
  t.is(deadlineAfter(FOREVER_MS, 0, 0), Number.POSITIVE_INFINITY)
  t.is(deadlineAfter(FOREVER_MS - 1, 0, 0), FOREVER_MS - 1)
})

test('B40: an attempt number above 255 is encoded as 255', (t) => {
  t.is((again({ ...REQUEST, attempt: 1_000 }, 0, 0) as Request).attempt, 255)
})

test('B42: the code and text of a REJECT are truncated if they are too long', (t) => {
  const reject: Reject = {
    kind: 'reject',
    sequence: 1,
    reason: 'handler-failed',
    code: 'C'.repeat(100),
    text: 'ü'.repeat(100_000),
  }
  t.deepEqual(again(reject, 0, 0), {
    ...reject,
    code: 'C'.repeat(64),
    details: undefined,
    text: 'ü'.repeat(512),
  })
})

test("a request's expiresAt is not transmitted, and is decoded as Infinity", (t) => {
  t.is((again({ ...REQUEST, expiresAt: 5 }, 0, 0) as Request).expiresAt, Number.POSITIVE_INFINITY)
})

test('B24: a REFUSE without the holder field is decoded with an empty string for it', (t) => {
  const refuse: Message = { kind: 'refuse', reason: 'closing', text: 'x' }
  t.deepEqual(again(refuse, 0, 0), { ...refuse, holder: '' })
})

test('each message kind has a unique number, and all other numbers are decoded as unknown', (t) => {
  const numbers = Object.values(KINDS).map(({ number }) => number)
  t.is(new Set(numbers).size, numbers.length)
  for (let kind = 0; kind < 256; kind += 1) {
    const { unknown } = decodeFrames([Buffer.from([0x7a, 1, 0, 1, kind])], 0)
    t.is(unknown, numbers.includes(kind) ? 0 : 1, `kind ${kind}`)
  }
})

test('pack fails an assertion for a message with an invalid field', (t) => {
  const bad: readonly Message[] = [
    { ...REQUEST, verb: '' },
    { ...REQUEST, verb: 'v'.repeat(256) },
    { ...REQUEST, verb: 'ü'.repeat(128) },
    { ...REQUEST, floor: 2 },
    { ...REQUEST, attempt: 0 },
    { ...REQUEST, sequence: 1.5 },
    { ...REQUEST, sequence: 2 ** 53, floor: 1 },
    { ...REQUEST, headers: new Uint8Array(4097) },
    { ...REQUEST, body: { type: 'none', bytes: new Uint8Array(1) } },
    { kind: 'cancel', sequence: -1 },
    { kind: 'ack', ranges: [{ first: 2, last: 1 }] },
    { kind: 'ack', ranges: [{ first: 0, last: 1 }] },
    {
      kind: 'ack',
      ranges: Array.from({ length: 65 }, (_, index) => ({ first: index + 1, last: index + 1 })),
    },
    { kind: 'card', card: new Uint8Array(16 * 1024 + 1) },
    { kind: 'challenge', nonce: new Uint8Array(31), name: 'alpha', certificate: new Uint8Array(1) },
    hello({ name: 'a b', card: undefined }),
    hello({ expects: 'a/b' }),
    hello({ hash: 2 ** 48 }),
  ]
  for (const message of bad)
    t.throws(() => pack(0, [message]), { message: /Assertion failed/ }, JSON.stringify(message).slice(0, 200))
})
