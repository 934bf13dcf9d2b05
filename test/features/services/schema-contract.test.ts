/** The types of handlers that have a contract and a schema. The functions are only compiled. */

import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import {
  type BodyOf,
  createNode,
  type HandleOptions,
  type Handler,
  type Node,
  type ReplyOf,
  type VerbOf,
} from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

interface Order {
  item: 'tea' | 'coffee'
  quantity?: number | undefined
  note?: string
  lines: { count?: number }[]
  at?: Date
}
interface Tree {
  size?: number
  children: Tree[]
}
interface Shop {
  order(order: Order): number
  since(query: { day: string }): number
  page(number: number | undefined): number
  shape(shape: { kind: 'dot' } | { kind: 'ring'; radius?: number }): number
  tree(tree: Tree): number
}
declare function save(order: Order): number

const lines = z.array(z.object({ count: z.number().default(1) }))
const order = z.object({ item: z.literal('tea'), quantity: z.number().default(1), lines })
const other = v.object({
  item: v.literal('tea'),
  quantity: v.optional(v.number(), 1),
  lines: v.array(v.object({})),
})
const ring = z.object({ kind: z.literal('ring'), radius: z.number().default(1) })

function handleOutputs(node: Node<Shop>) {
  node.handle('order', ({ quantity, lines }) => quantity * lines.map(({ count }) => count + 1).length, {
    body: order,
  })
  node.handle('order', async ({ quantity }, { attempt }) => quantity * attempt, {
    body: other,
    concurrency: 2,
  })
  node.handle('page', (number) => number + 1, { body: z.number().default(1) })
  node.handle('shape', (shape) => (shape.kind === 'dot' ? 0 : shape.radius), {
    body: z.union([ring, z.object({ kind: z.literal('dot') })]),
  })
  node.handle('since', ({ day }) => day.getTime(), { body: z.object({ day: z.coerce.date() }) })
  node.handle('since', ({ day }) => day, { body: v.object({ day: v.pipe(v.string(), v.transform(Number)) }) })
  // @ts-expect-error: the caller keeps the type of the contract
  void node.call('since', { day: new Date() })
  // @ts-expect-error: this schema accepts no body of the contract
  node.handle('since', () => 1, { body: z.number() })
  // @ts-expect-error: this field has no default
  node.handle('order', ({ note }) => note.length, { body: order })
  // @ts-expect-error: without a schema, the handler takes the body of the contract
  node.handle('since', ({ day }: { day: Date }) => day.getTime())
  // @ts-expect-error: the handler does not take the schema's output
  node.handle('since', ({ day }: { day: string }) => day.length, { body: z.object({ day: z.coerce.date() }) })
}

async function simulateContract() {
  const sim = await simulate<Shop>({
    seed: 1,
    nodes: ['a'],
    setup: (each) => each.handle('page', (n) => n ?? 0),
  })
  const reply: number = await (await sim.client('a')).call('page', 1)
  // @ts-expect-error: the contract has no such verb
  await sim.node('a').call('nothing')

  return reply
}

/** This function and the next two also compile with 0.9. */
async function keepContract(node: Node<Shop>, plain: Node, tree: z.ZodType<Tree>) {
  node.handle('order', (body) => (body.item === 'coffee' ? save(body) : (body.note?.length ?? 0)), {
    body: order,
  })
  node.handle('order', save, { body: order })
  node.handle<'order'>('order', ({ quantity = 1 }) => quantity, { body: order })
  node.handle('shape', (shape) => (shape.kind === 'dot' ? 0 : 1), { body: ring })
  node.handle('order', ({ item }) => item.length, { body: z.any() })
  node.handle('order', (body) => Number(delete body.note), {
    body: order.extend({ note: z.string(), at: z.date() }),
  })
  node.handle('tree', ({ children }) => children.flatMap((child) => child.children).length, { body: tree })
  plain.handle('order', (body) => body.other, { body: order })
  const handlerOf = (...args: Parameters<Node['handle']>) => plain.handle(...args)
  const loose: Node = node
  const fake: Pick<Node, 'handle'> = { handle: (verb, handler) => void [verb, handler] }
  await simulate({ seed: 1, nodes: ['a'], setup: (each: Node<Shop>) => void each }).then((old) =>
    old.node('a').call('any'),
  )
  const spy: Node['handle'] = (verb, handler, options) => plain.handle(verb, handler, options)
  const typedSpy: Node<Shop>['handle'] = (verb, handler, options) => node.handle(verb, handler, options)
  const typedArgs = (...args: Parameters<Node<Shop>['handle']>) => node.handle(...args)
  const runs: Node['handle'] = (_verb, handler) => void handler({ item: 'tea' }, {} as never)
  const written: Node['handle'] = (_verb: string, _handler: Handler, _options?: HandleOptions) => {}
  const typedWritten: Node<Shop>['handle'] = <V extends VerbOf<Shop>>(
    _verb: V,
    _run: (body: BodyOf<Shop, V>, context: never) => unknown,
    _options?: HandleOptions<BodyOf<Shop, V>>,
  ) => {}
  node.handle('page', (number) => number ?? 0, { body: z.string().transform(Number) })
  return [handlerOf, loose, fake, spy, typedSpy, typedArgs, runs, written, typedWritten]
}

function register<C, V extends VerbOf<C>>(
  to: Node<C>,
  verb: V,
  run: (body: BodyOf<C, V>) => ReplyOf<C, V>,
  options: HandleOptions<BodyOf<C, V>>,
  schema: z.ZodType<BodyOf<C, V>>,
) {
  to.handle(verb, run)
  to.handle(verb, (body) => run(body), options)
  to.handle(verb, run, { body: schema })
}

function keepConstraint<T extends { id: string }>(to: Node<{ put(body: T): number }>, body: z.ZodType<T>) {
  to.handle('put', ({ id }) => id.length, { body })
  to.handle('put', ({ id }) => id.length)
  return (sim: Awaited<ReturnType<typeof simulate>>) => sim.node('a').call('any', 1)
}

void [keepConstraint, handleOutputs, simulateContract, keepContract, register]

test('a handler receives the default values of its body schema, as its type promises', async (t) => {
  const node = await createNode<Shop>({ bind: '127.0.0.1:0' })
  t.teardown(() => node.close())
  node.handle('order', ({ quantity }) => quantity * 3, { body: order })
  t.is(await node.call('order', { item: 'tea', lines: [] }), 3)
})
