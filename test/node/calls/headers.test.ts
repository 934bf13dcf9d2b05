/** Headers between nodes: from the options of an operation to the context of its handler. */

import test from 'ava'
import type { Handler, MessageHeaders } from '../../../src/index.ts'
import { errorOf, startClient, startMesh } from '../../support/mesh.ts'

test("the headers of call, broadcast, send and client.message arrive in the handler's context", async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'])
  const seen: [string, MessageHeaders][] = []
  const note: Handler = (_, { kind, headers }) => {
    seen.push([kind, { ...headers }])
  }
  bravo.handle('note', note)
  bravo.handle('message', note)
  const headers = { trace: '7', größe: 'ü' }
  await alpha.call('note', 1, { to: 'bravo', headers })
  await alpha.call('note', Buffer.alloc(600_000), { to: 'bravo', headers })
  await alpha.broadcast('note', 1, { headers })
  await alpha.send('note', 1, { to: 'bravo', headers })
  const client = await startClient(t, 'alpha', { peers })
  await client.message('text', { headers })
  t.deepEqual(seen, [
    ...['call', 'call', 'broadcast', 'send'].map((kind) => [kind, headers]),
    ['broadcast', { ...headers, 'zmqnet.client': client.name }],
  ])
})

test('context.headers is a frozen empty object if the call has no headers', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('look', (_, { headers }) => [Object.keys(headers).length, Object.isFrozen(headers)])
  t.deepEqual(await alpha.call('look', 1, { to: 'bravo' }), [0, true])
  t.deepEqual(await alpha.call('look', 1, { to: 'bravo', headers: {} }), [0, true])
})

test('invalid or oversized headers make a call fail with INVALID_ARGUMENT', async (t) => {
  const { alpha } = await startMesh(t, ['alpha', 'bravo'])
  for (const [headers, message] of [
    [{ a: 5 }, 'Cannot call "x" on "bravo": the header "a" is not a string'],
    ['text', 'Cannot call "x" on "bravo": the headers are not an object'],
    [{ a: 'x'.repeat(4096) }, 'Cannot call "x" on "bravo": the headers have more than 4096 bytes'],
  ] as const) {
    const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', headers: headers as never }))
    t.like(error, { code: 'INVALID_ARGUMENT', message })
  }
})
