/**
 * Texts on their way through a command: bodies as people type them, and what reaches a terminal.
 */

import test from 'ava'
import { ZmqnetError } from '../../src/errors.ts'
import { CONFIG, createFakeClient, libraryOf, messageResult, nodeStatus, runFake } from './fake-io.ts'

const TEXT = 'x\u001b[31m\u009b\nforged'
const ESCAPED = 'x\\u001b[31m\\u009b\\nforged'

test('call keeps 64-bit integers in a JSON body exact, and warns of rounding or malformed JSON', async (t) => {
  for (const [text, expected, warning] of [
    ['{"id":1234567890123456789}', { id: 1234567890123456789n }, /^$/],
    ['100000000000000000001', 1e20, /is rounded/],
    ['{"id":7,}', '{"id":7,}', /sent as text.*column 9/],
    ["'{id:7}'", "'{id:7}'", /sent as text/],
    ['12e345', '12e345', /^$/],
    ['[error] disk full', '[error] disk full', /^$/],
  ] as const) {
    const bodies: unknown[] = []
    const library = libraryOf({ call: async (_verb, body) => void bodies.push(body) as never })
    t.regex((await runFake(['call', 'order', text], { library })).err, warning)
    t.deepEqual(bodies, [expected])
  }
})

test('call escapes control characters of a reply on a terminal, but not in a pipe or with --raw', async (t) => {
  const library = libraryOf({ call: async () => TEXT as never })
  t.is((await runFake(['call', 'x'], { library, isTTY: true })).out, `${ESCAPED}\n`)
  t.is((await runFake(['call', 'x', '--raw'], { library, isTTY: true })).out, `${TEXT}\n`)
  t.is((await runFake(['call', 'x'], { library })).out, `${TEXT}\n`)
})

test('commands escape control characters in text that nodes report, on a terminal', async (t) => {
  const library = libraryOf({
    call: () => Promise.reject(new ZmqnetError({ code: 'HANDLER_FAILED', message: TEXT })),
    services: async () => [{ verb: TEXT, providers: [], neededBy: [], missing: undefined }],
    status: async () => ({ ...nodeStatus('alpha', []), events: [{ text: TEXT, agoMs: 1 }] }),
    message: async () => messageResult({ missing: [{ peer: 'a', reason: 'refused', text: TEXT }] }),
    ping: async () => 1,
    subscribe: async () => [{ topic: TEXT, value: TEXT, from: 'a', ageMs: 1 }] as never,
  })
  for (const line of [
    'call x --debug',
    'services',
    'services --json',
    'status -n alpha',
    'send x',
    'subscribe x',
  ]) {
    const { out, err } = await runFake(line.split(' '), { library, isTTY: true })
    t.true((out + err).includes(ESCAPED), line)
    t.notRegex(out + err, /\u009b|\nforged/, line)
  }
})

test('--network makes a command scan the local ports when ./peers.json is for another network', async (t) => {
  const asked: unknown[] = []
  await runFake(['services', '--network', 'Farm'], {
    library: {
      loadPeers: () => ({ ...CONFIG, path: './peers.json' }),
      connect: async (_name, { seeds, network }) => {
        asked.push(network, seeds?.[0], seeds?.[15], seeds?.length)
        return createFakeClient('alpha', {})
      },
    },
  })
  t.deepEqual(asked, ['farm', '127.0.0.1:3264', '127.0.0.1:3279', 32])
})
