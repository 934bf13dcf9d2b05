/** The iterator of users, alone and in each kind of loop. */

import test from 'ava'
import { MessageIterator } from '../../../src/features/topics/subscribing/message-iterator.ts'
import { abortable } from '../../../src/node/async/iterator.ts'
import { farm } from '../../support/farm.ts'

const DONE = { done: true, value: undefined }

test('abortable runs its generator lazily, and throws its error once, after the earlier items', async (t) => {
  let made = 0
  const items = abortable(async function* () {
    while (made < 3) yield ++made
    throw new Error('no more')
  })
  t.is(made, 0)
  t.is((await items.next()).value, 1)
  t.is(made, 1)
  const answers = [1, 2, 3, 4].map(() => items.next().catch(({ message }) => message))
  t.deepEqual(await Promise.all(answers), [
    { done: false, value: 2 },
    { done: false, value: 3 },
    'no more',
    DONE,
  ])
})

test("return(), throw() and asyncDispose on an abortable iterator run the generator's finally block", async (t) => {
  const ways = [
    async (items) => t.deepEqual(await items.return(7), { done: true, value: 7 }),
    (items) => t.throwsAsync(items.throw(new Error('mine')), { message: 'mine' }),
    (items) => items[Symbol.asyncDispose](),
  ]
  for (const end of ways) {
    let ends = 0
    const items = abortable(async function* () {
      try {
        for (;;) yield 1
      } finally {
        ends += 1
      }
    })
    await items.next()
    await end(items)
    t.is(ends, 1)
    t.deepEqual(await items.next(), DONE)
  }
})

test('return() immediately ends pending next() calls of each public async iterator, and cancels its work', async (t) => {
  for (const isClient of [false, true]) {
    let aborted = 0
    const wait = (_, { context }) =>
      new Promise((resolve) => context.signal.addEventListener('abort', () => resolve(++aborted)))
    const { sim, web } = await farm(t, ['a'], wait)
    const party = isClient ? await sim.client('web') : web
    const loops = {
      stream: party.stream('job'),
      subscribe: await sim.settle(party.subscribe('quiet')),
      map: party.map('job', [1], { deadline: 20_000 }),
      // No member serves the store, so these wait for one.
      watch: party.store.watch(),
      export: party.store.export(),
      ...(!isClient && { events: web.events() }),
    }
    const answers = Object.values(loops).flatMap((loop) => [loop.next(), loop.next()])
    await sim.run(100)
    const ended = []
    for (const [name, loop] of Object.entries(loops)) void loop.return().then(() => ended.push(name))
    await sim.run(1)
    t.deepEqual(ended.sort(), Object.keys(loops).sort())
    for (const answer of answers) t.deepEqual(await answer, DONE)
    await sim.run(1000)
    t.is(aborted, 2)
  }
})

test('a subscription resolves concurrent next() calls in order', async (t) => {
  const { sim, web } = await farm(t, [], () => {})
  const rows = await sim.settle(web.subscribe('rows'))
  const ahead = [rows.next(), rows.next(), rows.next()]
  for (const row of [1, 2, 3]) void web.publish('rows', row)
  const results = await sim.settle(Promise.all(ahead))
  t.deepEqual(
    results.map(({ value }) => value?.value),
    [1, 2, 3],
  )
})

test('a failed MessageIterator yields its buffered message, and then throws its error once', async (t) => {
  const messages = new MessageIterator(() => {})
  void messages.handle(1, {})
  messages.fail(new Error('refused'))
  t.like(await messages.next(), { value: { value: 1 } })
  await t.throwsAsync(messages.next(), { message: 'refused' })
  t.deepEqual(await messages.next(), DONE)
})
