/**
 * A client has the promises of a member: each feature, on a healthy mesh and on one that loses messages.
 */

import { all, FAR, KIB, numbers, scene } from './scene.ts'

const LOSSY = { seeds: 3, network: { delayMs: [1, 10] } }

scene(
  'a call runs on the member named in "to", and may use nearly all of its deadline',
  async (t, { sim, party, hub, far, wait }) => {
    for (const node of [hub, far]) node.handle('who', () => node.name)
    far.handle('long', () => wait(900).then(() => 'done'))
    await sim.run(100)
    const calls = [
      party.call('who', 0, FAR),
      party.call('who', 0, { to: 'hub' }),
      party.call('who', 0, { to: 'FAR' }),
    ]
    t.deepEqual(await sim.settle(Promise.all(calls)), ['far', 'hub', 'far'])
    t.is(await sim.settle(party.call('long', 0, { deadline: 1000 })), 'done')
  },
)

scene(
  'failed operations have the expected error codes, and their messages name no internal verb',
  async (t, { party, far, failure }) => {
    far.handle('fail', () => Promise.reject(Object.assign(new Error('no'), { code: 'E' })))
    const expected = [
      ['HANDLER_FAILED', party.call('fail', 0, FAR)],
      ['UNKNOWN_VERB', party.call('nothing', 0, FAR)],
      ['UNKNOWN_VERB', party.send('nothing', 0, FAR)],
      ['NO_PROVIDER', party.call('nothing')],
      ['ABORTED', party.call('fail', 0, { signal: AbortSignal.abort() })],
      ['ABORTED', party.send('fail', 0, { ...FAR, signal: AbortSignal.abort() })],
      ['ABORTED', party.subscribe('a', { signal: AbortSignal.abort() })],
      ...[
        party.call('fail', 0, null),
        party.call('', 0),
        party.call('fail', new Map()),
        party.call('fail', 0, { to: 'nobody' }),
        party.call('fail', 0, { deadline: -1 }),
        party.send('fail', 0, { to: 'nobody' }),
        party.send('fail', () => {}, FAR),
        party.send('fail', 0, { ...FAR, timeout: 'soon' }),
        party.send('fail', 0, { ...FAR, headers: 'text' }),
        party.send('fail', 0, null),
        party.publish('a/#', 1),
        party.publish('a', 1, null),
        party.subscribe('a/#/b'),
        party.retained('a/+'),
        party.close(null),
      ].map((operation) => ['INVALID_ARGUMENT', operation]),
    ]
    const errors = await Promise.all(expected.map(([, operation]) => failure(operation)))
    t.deepEqual(
      errors.map(({ code }) => code),
      expected.map(([code]) => code),
    )
    t.deepEqual(
      errors.map(({ message }) => message).filter((message) => message.includes('zmqnet.')),
      [],
    )
  },
)

scene('sends are handled in order by the member named in "to"', async (t, { sim, party, hub, far }) => {
  const got = []
  for (const node of [hub, far])
    node.handle(
      'note',
      ({ number }, { headers }) => void got.push([node.name, number, headers.a, headers['zmqnet.turn']]),
    )
  const notes = numbers(30).map((number) => ({ number }))
  const receipts = await sim.settle(
    Promise.all(notes.map((note) => party.send('note', note, { ...FAR, headers: { a: 'b' } }))),
  )
  t.deepEqual(
    got,
    numbers(30).map((number) => ['far', number, 'b', undefined]),
  )
  t.like(receipts[0], { peer: 'far', outcome: 'delivered' })
})

scene(
  'a stream, an upload and map() complete despite 2% message loss',
  async (t, { sim, party, far }) => {
    far.handle('count', async function* (count) {
      yield* numbers(count)
    })
    far.handle('sum', async (_, { input }) => (await all(input)).reduce((sum, each) => sum + each, 0))
    far.handle('square', (number) => number ** 2, { concurrency: 4 })
    await sim.run(100)
    sim.setFaults({ loss: 0.02 })
    t.deepEqual(await sim.settle(all(party.stream('count', 3000))), numbers(3000))
    t.is(await sim.settle(party.call('sum', 0, { input: numbers(1000) })), 500_500)
    const squares = await sim.settle(all(party.map('square', numbers(50), { ordered: true })), 120_000)
    t.deepEqual(
      squares.map(({ value }) => value),
      numbers(50).map((number) => number ** 2),
    )
  },
  LOSSY,
)

scene(
  'a large and a small publish arrive in order, and the last value is retained',
  async (t, { sim, party, far }) => {
    const got = []
    await sim.settle(far.subscribe('state', ({ number }) => void got.push(number)))
    const value = { number: 1, picture: Buffer.alloc(600 * KIB) }
    const published = [party.publish('state', value, { retain: true })]
    // The program uses the same object again.
    Object.assign(value, { number: 2, picture: undefined })
    published.push(party.publish('state', value, { retain: true }))
    await sim.settle(Promise.all(published))
    await sim.run(100)
    t.deepEqual(got, [1, 2])
    t.is((await sim.settle(party.retained('state'))).number, 2)
  },
)

scene(
  'published messages arrive in order despite 5% message loss',
  async (t, { sim, party, far }) => {
    const got = []
    await sim.settle(far.subscribe('rows', (row) => void got.push(row)))
    sim.setFaults({ loss: 0.05 })
    // The loss ends before the last of a client's four attempts, because chance could take them all.
    sim.after(7000, () => sim.setFaults({ loss: 0 }))
    const published = []
    for (const row of numbers(100)) {
      published.push(party.publish('rows', row))
      await sim.run(5)
    }
    await sim.settle(Promise.all(published))
    await sim.runUntil(() => got.length === 100)
    t.deepEqual(got, numbers(100))
  },
  { ...LOSSY, seeds: 10 },
)

scene(
  'a burst of publishes arrives in order, and one with an invalid topic fails alone',
  async (t, { sim, party, far }) => {
    const got = []
    await sim.settle(far.subscribe('rows', ({ row }) => void got.push(row)))
    const publish = (row) =>
      party.publish(row === 500 ? '#' : 'rows', { row, data: Buffer.alloc(20 * KIB) }, { whenSlow: 'wait' })
    const outcomes = await sim.settle(Promise.allSettled(numbers(1000).map(publish)))
    t.deepEqual(
      outcomes.flatMap(({ reason }) => reason?.code ?? []),
      ['INVALID_ARGUMENT'],
    )
    await sim.run(1000)
    t.deepEqual(
      got,
      numbers(1000).filter((row) => row !== 500),
    )
  },
)

scene('aborting a large send does not block later sends', async (t, { sim, party, far, failure }) => {
  const got = []
  far.handle('note', (body) => void got.push(body.length))
  const abort = new AbortController()
  const first = party.send('note', Buffer.alloc(1), FAR)
  const large = party.send('note', Buffer.alloc(3000 * KIB), { ...FAR, signal: abort.signal })
  const last = party.send('note', Buffer.alloc(2), FAR)
  abort.abort()
  t.is((await failure(large)).code, 'ABORTED')
  await sim.settle(Promise.all([first, last]), 500)
  t.deepEqual(got, [1, 2])
})

scene('subscribe() honors the options history, retained and self', async (t, { sim, party, far }) => {
  await sim.settle(Promise.all([far.publish('old', 1), far.publish('kept', 2, { retain: true })]))
  const got = { history: [], retained: [], self: [], others: [], far: [] }
  const into =
    (list) =>
    (value, { headers }) =>
      void got[list].push([value, headers])
  await sim.settle(
    Promise.all([
      party.subscribe('old', into('history'), { history: 1 }),
      party.subscribe('kept', into('retained'), { retained: true }),
      party.subscribe('chat', into('self')),
      party.subscribe('chat', into('others'), { self: false }),
      far.subscribe('chat', into('far')),
    ]),
  )
  await sim.settle(party.publish('chat', 'mine', { headers: { a: 'b' } }))
  await sim.run(100)
  await sim.settle(sim.node('hub').publish('chat', 'theirs'))
  await sim.run(500)
  const both = [
    ['mine', { a: 'b' }],
    ['theirs', {}],
  ]
  t.deepEqual(got, {
    history: [[1, {}]],
    retained: [[2, {}]],
    self: both,
    others: both.slice(1),
    far: both,
  })
})

scene(
  'store get, put, watch and lock work despite 2% message loss',
  async (t, { sim, party, far, wait }) => {
    const watch = party.store.watch('k')
    await sim.settle(watch.next())
    sim.setFaults({ loss: 0.02 })
    const add = ({ store }) =>
      store.lock('lock', async () => {
        const count = (await store.get('k'))?.value ?? 0
        await wait(10)
        await store.put('k', count + 1)
      })
    await sim.settle(Promise.all([party, far, party, far].map(add)))
    t.is((await sim.settle(party.store.get('k'))).value, 4)
    t.like((await sim.settle(watch.next())).value.changes, [{ key: 'k', value: 1 }])
    await sim.settle(watch.return())
  },
  LOSSY,
)

scene(
  '8,192 subscriptions work at once, and a client is refused one more',
  async (t, { sim, party, far, isClient, failure }) => {
    const [got, gaps] = [[], []]
    const subscribe = (row) =>
      party.subscribe(`rows/${row}`, () => void got.push(row), { onGap: (gap) => gaps.push(gap) })
    const [first] = await sim.settle(Promise.all(numbers(8192).map(subscribe)))
    if (isClient) t.regex((await failure(subscribe(0))).message, /this client has 8192 subscriptions/)
    first.close()
    await sim.settle(subscribe(1))
    for (const row of [1, 2, 8192]) await sim.settle(far.publish(`rows/${row}`, row))
    await sim.run(1000)
    await sim.settle(party.close({ drain: 10_000 }), 2000)
    t.deepEqual([got.sort(), gaps], [[1, 2, 8192], []])
  },
  { modes: [false] },
)
