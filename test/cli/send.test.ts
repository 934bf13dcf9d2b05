/**
 * `zmqnet send`: what is sent, what is printed, and that success is printed for acks only.
 */

import test from 'ava'
import type { BodyValue, CallOptions } from '../../src/node/api/messages.ts'
import { type FakeSettings, jsonOf, libraryOf, messageResult, runFake } from './fake-io.ts'

/** Sends and keeps what reached the library. */
async function send(argv: readonly string[], result = messageResult(), settings: FakeSettings = {}) {
  const sent: { body: BodyValue; options: CallOptions | undefined }[] = []
  const library = libraryOf({
    message: async (body, options) => {
      sent.push({ body, options })
      return result
    },
  })
  return { ...(await runFake(['send', '-n', 'bravo', ...argv], { library, ...settings })), sent }
}

test('words are joined by a blank', async (t) => {
  const { sent, exitCode } = await send(['this', 'is  a', 'test'])
  t.is(exitCode, 0)
  t.is(sent[0]?.body, 'this is  a test')
})

test('a text may start with a dash behind --', async (t) => {
  t.is((await send(['--', '-text-with-dash'])).sent[0]?.body, '-text-with-dash')
})

test('a single dash reads standard input without its last newline', async (t) => {
  t.is((await send(['-'], messageResult(), { input: 'two\nlines\n' })).sent[0]?.body, 'two\nlines')
  t.is((await send(['-'], messageResult(), { input: '\n' })).exitCode, 2)
})

test('timeout, retries and the interrupt reach the library, and have defaults', async (t) => {
  const { sent, io } = await send(['-t', '750ms', '-r', '0', 'x'])
  t.deepEqual(sent[0]?.options, { signal: io.interrupt, timeout: 750, retries: 0 })
  const plain = await send(['x'])
  t.deepEqual(plain.sent[0]?.options, { signal: plain.io.interrupt, timeout: 2500, retries: 3 })
})

test('the tally is a table with a line for each peer', async (t) => {
  const { out } = await send(['x'])
  t.is(
    out,
    [
      'bravo passed it on to 2 of 2 peers in 13ms',
      '  alpha    acked in 1.3ms',
      '  charlie  acked in 13ms',
      '',
    ].join('\n'),
  )
})

const partial = messageResult({
  ok: false,
  acked: [{ peer: 'alpha', reply: undefined, ms: 1.25 }],
  missing: [{ peer: 'charlie', reason: 'timeout', text: 'no answer within 2 s' }],
  ms: 2001,
})

test('a missing peer is named with its reason, and exits with 4', async (t) => {
  const { out, exitCode } = await send(['x'], partial)
  t.is(exitCode, 4)
  t.is(
    out,
    [
      'bravo passed it on to 1 of 2 peers in 2s',
      '  alpha    acked in 1.3ms',
      '  charlie  missing (timeout: no answer within 2 s)',
      '',
    ].join('\n'),
  )
})

test('the JSON has exactly the keys of the contract', async (t) => {
  const whole = await send(['--json', 'x'])
  t.deepEqual(jsonOf(whole.out), {
    ok: true,
    node: 'bravo',
    ms: 13.1,
    id: 'client-1/1',
    attempts: 1,
    acked: [
      { peer: 'alpha', ms: 1.25 },
      { peer: 'charlie', ms: 12.5 },
    ],
    missing: [],
  })
  const part = await send(['--json', 'x'], partial)
  t.is(part.exitCode, 4)
  t.like(jsonOf(part.out), { ok: false, missing: [{ peer: 'charlie', reason: 'timeout' }] })
})

test('when all others have left, nobody is said to have it', async (t) => {
  const { out, exitCode } = await send(['x'], messageResult({ expected: 0, acked: [] }))
  t.is(exitCode, 0)
  t.regex(out, /no peer to pass it on to/)
  t.notRegex(out, /acked/)
})

test('a result that is not ok is never a success', async (t) => {
  t.is((await send(['x'], messageResult({ ok: false }))).exitCode, 4)
})
