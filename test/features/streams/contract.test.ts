/** The types that a contract gives to streams. What is wrong must not compile. */

import { Readable } from 'node:stream'
import test from 'ava'
import type { Client, Node } from '../../../src/index.ts'
import { handleCommand, handleUrl, serveHttp } from '../../../src/integrations/http/server.ts'

interface Contract {
  tokens(prompt: string): AsyncIterable<string>
  download(name: string): AsyncIterable<Buffer>
  now(): number
}

// Never called: the compiler checks it.
async function typed(node: Node<Contract>, client: Client<Contract>, untyped: Node): Promise<void> {
  node.handle('tokens', async function* (prompt) {
    yield prompt.trim()
  })
  await serveHttp(node)
  await handleUrl(node, 'tokens', 'http://127.0.0.1:8000')
  await handleCommand(node, 'now', ['date'])
  node.handle('download', () => Readable.from([]))
  // @ts-expect-error: the items are strings
  node.handle('tokens', async function* () {
    yield 1
  })
  for await (const token of client.stream('tokens', 'hi', { idle: 100 })) token.trim()
  for await (const time of node.stream('now')) time.toFixed()
  // @ts-expect-error: the prompt is a string
  node.stream('tokens', 1)
  // @ts-expect-error: the contract has no such verb
  node.stream('token', 'hi')
  for await (const item of untyped.stream('any', 1, { input: Readable.from([]) })) item.anything()
}

test('a contract type makes the compiler check the verbs, bodies and items of streams', (t) => {
  t.is(typeof typed, 'function')
})
