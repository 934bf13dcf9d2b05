/**
 * `zmqnet call` with streaming verbs and uploads: how items and progress look.
 */

import test from 'ava'
import { run } from '../../src/cli/run.ts'
import type { BodyValue } from '../../src/node/api/messages.ts'
import { createFakeIo, type FakeSettings, jsonLinesOf, libraryOf, runFake, unreachable } from './fake-io.ts'

/** The verb takes the upload and then gives these items. An error cuts the stream. */
function streaming(items: Iterable<BodyValue | Error>) {
  return libraryOf({
    ping: async () => 1,
    async *stream(_verb, _body, { input = [] }, { onKind }) {
      for await (const _ of input);
      onKind('items')
      for (const item of items) {
        if (item instanceof Error) throw item
        yield item
      }
    },
  })
}

const call = (flags: readonly string[], items: readonly (BodyValue | Error)[], settings: FakeSettings = {}) =>
  runFake(['call', 'verb', ...flags], { library: streaming(items), ...settings })

test('call prints each stream item on its own line, and concatenates strings with --raw', async (t) => {
  const items = ['a', 'b\n', '', { c: [1] }, undefined]
  t.is((await call([], items)).out, 'a\nb\n\n{"c":[1]}\nnull\n')
  t.is((await call(['--raw'], ['Hel', 'lo'])).out, 'Hello')
  t.like(await call([], []), { exitCode: 0, out: '' })
})

test('call prints streamed bytes to a terminal as text with escaped control characters and a final newline', async (t) => {
  const bytes = Buffer.from('ä\n\u001b[2J')
  const { out } = await call([], [bytes.subarray(0, 1), bytes.subarray(1)], { isTTY: true })
  t.is(out, 'ä\n\\u001b[2J\n')
})

test('call --json prints one line for each stream item, and one for the error that ends the stream', async (t) => {
  const { out, exitCode } = await call(['--json'], ['a', Buffer.from('hi'), unreachable('bravo')])
  t.deepEqual(jsonLinesOf(out), [
    { ok: true, node: 'alpha', verb: 'verb', index: 0, item: 'a' },
    { ok: true, node: 'alpha', verb: 'verb', index: 1, item: { base64: 'aGk=' } },
    { error: { code: 'NOT_SENT', message: 'Cannot reach "bravo": nobody answers' } },
  ])
  t.is(exitCode, 3)
})

test('call waits for stdout to drain before it reads the next stream item', async (t) => {
  const io = createFakeIo(['call', 'verb'], { library: streaming([1, 2]) })
  const drained = async () => {
    await new Promise(setImmediate)
    io.stdout.write('room\n')
  }
  await run({ ...io, drained })
  t.is(io.out(), '1\nroom\n2\nroom\n')
})

test('call --input shows the upload progress only on a terminal', async (t) => {
  const files = { film: 'x'.repeat(200_000) }
  t.regex((await call(['--input', 'film'], [], { files, isTTY: true })).err, /0\.2 of 0\.2 MB \(100%\) sent/)
  t.is((await call(['--input', 'film'], [], { files })).err, '')
})

test('call --input exits with 2 when combined with --lines, --idempotent or a body from stdin', async (t) => {
  for (const words of [['--lines'], ['--idempotent'], ['-']]) {
    const { exitCode, err } = await call(['--input', '-', ...words], [])
    t.is(exitCode, 2)
    t.regex(err, /--input/)
  }
})
