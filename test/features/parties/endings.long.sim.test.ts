/**
 * A client has the promises of a member when it closes, is killed, loses its link or its node, or is revoked.
 */

import { aborted, all, FAR, KIB, numbers, scene } from './scene.ts'

/** A handler that takes 50 ms for each of 20 messages, and has begun the third. */
async function reading({ sim, party, far, wait }, alsoDoes = () => {}) {
  const seen = { done: [], gaps: [], begun: 0 }
  const handler = async (row) => {
    seen.begun += 1
    await wait(50)
    await alsoDoes(row)
    seen.done.push(row)
  }
  await sim.settle(party.subscribe('rows', handler, { onGap: (gap) => seen.gaps.push(gap) }))
  await sim.settle(Promise.all(numbers(20).map((row) => far.publish('rows', row, { until: 'all' }))))
  await sim.runUntil(() => seen.begun === 3)
  return seen
}

scene('E1: close() drains received messages, and their handlers can still make calls', async (t, stage) => {
  const { sim, party, far, failure } = stage
  const saved = []
  far.handle('save', (row) => void saved.push(row))
  const seen = await reading(stage, (row) => party.call('save', row, FAR))
  await sim.settle(party.close({ drain: 10_000 }), 2000)
  t.deepEqual([seen.done, saved, seen.gaps], [numbers(20), numbers(20), []])
  t.is((await failure(party.call('save', 0, FAR))).code, 'CLOSED')
  t.is((await failure(party.publish('rows', 0))).code, 'CLOSED')
})

scene(
  'E1: close() drains a subscription backlog of megabytes while the publisher keeps publishing',
  async (t, { sim, party, far, wait }) => {
    const [done, gaps] = [[], []]
    const handler = (_, { seq }) => wait(20).then(() => done.push(seq))
    await sim.settle(party.subscribe('pictures', handler, { onGap: (gap) => gaps.push(gap) }))
    const publish = () => far.publish('pictures', Buffer.alloc(64 * KIB), { whenSlow: 'skip' })
    for (const _ of numbers(40)) void publish()
    await sim.run(100)
    const stop = far.every(10, publish)
    await sim.settle(party.close({ drain: 30_000 }), 3000)
    stop()
    t.true(done.length >= 40)
    t.deepEqual([done, gaps], [numbers(done.length), []])
  },
)

scene('E4: messages left unhandled at the drain timeout are reported as a gap', async (t, stage) => {
  const seen = await reading(stage)
  await stage.sim.settle(stage.party.close({ drain: 120 }))
  t.like(seen.gaps[0], { from: 'far', topic: 'rows', first: seen.begun + 1, last: 20, reason: 'closed' })
})

scene(
  'E2: a handler or loop can close in the background, and idle subscriptions do not delay that',
  async (t, { sim, party, far, wait }) => {
    const closed = []
    const close = async () => {
      await wait(10)
      await party.close({ drain: 10_000, background: true })
      closed.push(sim.now)
    }
    const messages = await sim.settle(party.subscribe('stop'))
    const loop = async () => {
      for await (const _ of messages) await close()
    }
    await sim.settle(
      Promise.all([
        party.subscribe('stop', close),
        party.subscribe('quiet', () => {}),
        party.subscribe('stop'),
      ]),
    )
    void far.publish('stop', 1)
    await sim.settle(
      loop().then(() => party.close()),
      500,
    )
    t.is(closed.length, 2)
  },
)

scene(
  'E1: close() lets pending calls, sends, publishes, streams and lock callbacks finish',
  async (t, { sim, party, far, wait }) => {
    const got = []
    far.handle('long', () => wait(4000).then(() => 'done'))
    far.handle('note', (number) => void got.push(number))
    far.handle('ticks', async function* () {
      for (const tick of numbers(5)) yield wait(500).then(() => tick)
    })
    await sim.settle(far.subscribe('rows', (row) => void got.push(row)))
    const locked = party.store.lock('lock', async () => {
      await wait(1000)
      await party.store.put('k', 1)
      return 'kept'
    })
    const open = [party.call('long', 0, { deadline: 9000 }), all(party.stream('ticks')), locked]
    await sim.run(200)
    const last = numbers(100).flatMap((number) => [
      party.send('note', number, FAR),
      party.publish('rows', -number),
    ])
    await sim.settle(Promise.all([party.close({ drain: 10_000 }), ...last]), 5000)
    t.deepEqual(await Promise.all(open), ['done', numbers(5), 'kept'])
    t.deepEqual([got.filter((each) => each > 0), got.filter((each) => each < 0).length], [numbers(100), 100])
  },
)

scene(
  'H2: a crash cancels the calls, streams and lock waits of a caller, but its lock lasts until its ttl',
  async (t, { sim, party, hub, far, host }) => {
    const ended = []
    for (const node of [hub, far])
      node.handle('wait', (_, { signal }) => aborted(signal).then(() => ended.push(node.name)))
    far.handle('ticks', async function* (_, { signal }) {
      yield 1
      await aborted(signal).then(() => ended.push('stream'))
    })
    const release = new AbortController()
    const holding = far.store.lock('wanted', () => aborted(release.signal))
    await sim.run(200)
    const ignore = (promise) => void promise.catch(() => {})
    for (const to of ['hub', 'far']) ignore(party.call('wait', 0, { to, deadline: 600_000 }))
    ignore(all(party.stream('ticks')))
    ignore(party.store.lock('wanted', () => {}, { wait: 600_000, ttl: 600_000 }))
    ignore(party.store.lock('held', ({ signal }) => aborted(signal), { ttl: 20_000 }))
    await sim.run(1000)
    sim.crash(host)
    await sim.run(2000)
    release.abort()
    await sim.settle(holding)
    t.is(await sim.settle(hub.store.lock('wanted', () => 'free', { wait: 0 })), 'free')
    await sim.run(3000)
    t.deepEqual(ended.sort(), ['far', 'hub', 'stream'])
    t.is((await sim.settle(t.throwsAsync(hub.store.lock('held', () => {}, { wait: 0 })))).code, 'LOCK_BUSY')
    t.is(await sim.settle(hub.store.lock('held', () => 'free')), 'free')
  },
)

scene('H2: a crashed subscriber does not block its publisher', async (t, { sim, party, far, host }) => {
  await sim.settle(party.subscribe('pictures', () => {}))
  await sim.run(5000)
  sim.crash(host)
  await sim.run(1500)
  const publishAll = async () => {
    for (const _ of numbers(100)) await far.publish('pictures', Buffer.alloc(64 * KIB))
  }
  await t.notThrowsAsync(sim.settle(publishAll(), 4500))
})

scene(
  'H1: a short partition loses no pending call and no published message',
  async (t, { sim, party, far, host, wait }) => {
    const [got, gaps] = [[], []]
    far.handle('long', (_, { signal }) => wait(20_000).then(() => signal.aborted))
    await sim.settle(party.subscribe('rows', (row) => void got.push(row), { onGap: (gap) => gaps.push(gap) }))
    const call = party.call('long', 0, { ...FAR, deadline: 60_000 })
    await sim.run(100)
    sim.partition([host], ['hub', 'far'])
    for (const row of numbers(10)) await sim.settle(far.publish('rows', row))
    await sim.run(1000)
    sim.heal()
    t.false(await sim.settle(call))
    t.deepEqual([got, gaps], [numbers(10), []])
  },
)

scene(
  'H1: a call is not canceled when its caller stalls for 40 s',
  async (t, { sim, party, far, host, wait }) => {
    far.handle('long', (_, { signal }) => wait(50_000).then(() => signal.aborted))
    const call = party.call('long', 0, { ...FAR, deadline: 120_000 })
    await sim.run(100)
    sim.stall(host, 40_000)
    t.false(await sim.settle(call))
  },
)

scene(
  'sends, calls and publishes each arrive exactly once while the hub node restarts',
  async (t, { sim, party, far }) => {
    const got = { send: [], call: [], publish: [] }
    for (const verb of ['send', 'call']) far.handle(verb, (number) => void got[verb].push(number))
    await sim.settle(far.subscribe('rows', (row) => void got.publish.push(row)))
    sim.after(200, () => sim.stop('hub').then(() => sim.launch('hub')))
    const operations = []
    for (const number of numbers(300)) {
      operations.push(
        party.send('send', number, FAR),
        party.call('call', number),
        party.publish('rows', number, { retain: true }),
      )
      await sim.run(3)
    }
    await sim.settle(Promise.all(operations))
    await sim.run(1000)
    const sorted = (list) => list.toSorted((one, other) => one - other)
    t.deepEqual([got.send, sorted(got.call), sorted(got.publish)], [numbers(300), numbers(300), numbers(300)])
    t.is(await sim.settle(far.retained('rows')), 300)
  },
  { seeds: 3, network: { delayMs: [1, 20] } },
)

scene(
  'H3: revoking a certificate fails the pending calls, streams and locks of its owner',
  async (t, { sim, party, hub, far, isClient, revoke, failure }) => {
    const ended = []
    far.handle('wait', (_, { signal }) => aborted(signal).then(() => ended.push('handler')))
    far.handle('ticks', async function* (_, { signal }) {
      yield 1
      await aborted(signal).then(() => ended.push('stream'))
    })
    const release = new AbortController()
    const holding = far.store.lock('wanted', () => aborted(release.signal))
    await sim.run(200)
    const open = [
      party.call('wait', 0, { deadline: 20_000 }),
      all(party.stream('ticks')),
      party.store.lock('wanted', () => ended.push('got the lock'), { ttl: 600_000, wait: 20_000 }),
      party.store.lock('held', ({ signal }) => aborted(signal)),
      ...(isClient
        ? [
            all(party.store.watch()),
            all(party.map('wait', numbers(100))),
            all(await sim.settle(party.subscribe('news'))),
          ]
        : []),
    ].map((promise) =>
      promise.then(
        () => 'nothing',
        ({ code, message }) => `${code} ${/revoked/.test(message)}`,
      ),
    )
    await sim.run(3000)
    await revoke()
    release.abort()
    const codes = await sim.settle(Promise.all(open), isClient ? 100 : 90_000)
    await sim.settle(holding)
    t.false(codes.includes('nothing') || ended.includes('got the lock'))
    if (!isClient) return
    t.deepEqual([...new Set(codes)], ['REFUSED true'])
    t.is(await sim.settle(hub.store.lock('wanted', () => 'free', { wait: 0 })), 'free')
    t.deepEqual([...new Set(ended)].sort(), ['handler', 'stream'])
    t.like(await failure(party.publish('news', 1), 10), { code: 'REFUSED', outcome: 'not-sent' })
    await sim.settle(party.close({ drain: 10_000 }), 100)
  },
  { modes: [true] },
)
