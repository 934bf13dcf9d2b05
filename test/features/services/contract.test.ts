/** The types that a contract gives to handlers and calls. What is wrong must not compile. */

import test from 'ava'
import { type Client, connect, type Handler, type HandlerContext, type Node } from '../../../src/index.ts'

interface Contract {
  resize(image: Buffer): Promise<Buffer>
  greet(body: { name: string }): string
  now(): number
  'site/temperature': number
}

// Never called: the compiler checks it.
async function typed(node: Node<Contract>, untyped: Node): Promise<void> {
  node.handle('greet', ({ name }, { from }) => `${name.trim()} ${from}`)
  node.handle('now', () => Date.now())
  node.handle('resize', (image) => image.subarray(1), { concurrency: 4 })
  // @ts-expect-error: it returns a string
  node.handle('greet', () => 5)
  // @ts-expect-error: the contract has no such verb
  node.handle('great', () => 'x')
  // @ts-expect-error: this is a topic
  node.handle('site/temperature', () => 5)

  const small: Buffer = await node.call('resize', Buffer.alloc(1), { to: 'bravo' })
  const client = await connect<Contract>('alpha')
  const text: string = await client.call('greet', { name: `${small}` }, { idempotent: true })
  const time: number = await node.call('now')
  // @ts-expect-error: the contract has no such verb
  await client.call('great')
  // @ts-expect-error: the name is missing
  await node.call('greet', {})
  // @ts-expect-error: the body is missing
  await node.call('greet')
  await node.send('greet', { name: text }, { to: 'bravo' })
  // @ts-expect-error: a name is a string
  await node.send('greet', { name: time }, { to: 'bravo' })
  const { acked } = await node.broadcast('now')
  for (const { reply } of acked) reply.toFixed()
  for await (const { input, value, error } of node.map('greet', [{ name: 'a' }], { key: ({ name }) => name }))
    if (error === undefined) value.concat(input.name)
  // @ts-expect-error: an input is a body
  client.map('greet', ['a'])

  untyped.handle('anything', (body, context) => context.call(body.verb))
  const reply = await untyped.call('anything', { at: 'all' })
  await untyped.send(reply.verb, reply.body, { to: 'bravo' })
}

function inHandlers(node: Node<Contract>, handler: Handler): void {
  node.handle('now', async (_, context: HandlerContext<Contract>) => {
    ;(await context.call('greet', { name: 'ada' })).trim()
    // @ts-expect-error: the reply is a number
    ;(await context.call('now')).trim()
    // @ts-expect-error: the contract has no such verb
    await context.call('great')
    // @ts-expect-error: a name is a string
    await context.send('greet', { name: 1 }, { to: 'bravo' })
    // @ts-expect-error: the items are numbers
    for await (const item of context.stream('now')) item.trim()
    // @ts-expect-error: the replies are numbers
    for (const { reply } of (await context.broadcast('now')).acked) reply.trim()
    return handler(undefined, context)
  })
  // Programs of 0.5 use a plain context for verbs and replies that their contract does not describe.
  node.handle('now', async (_, { call }) => (await call('greet', 1)).more + (await call('other')))
}

function withoutContract(node: Node<Contract>, client: Client<Contract>): [Node, Client] {
  return [node, client]
}

function withContract(node: Node, client: Client): [Node<Contract>, Client<Contract>] {
  return [node, client]
}

test('a contract type makes the compiler check the verbs, bodies and replies of handlers and calls', (t) => {
  for (const each of [typed, inHandlers, withoutContract, withContract]) t.is(typeof each, 'function')
})
