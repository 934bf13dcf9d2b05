/** Serving members that reach different primaries (P16). */

import test from 'ava'
import { unavailable } from '../../../../src/features/store/protocol/failures.ts'
import { MemoryStore } from '../../../../src/sim/store.ts'
import { holder, scene, watcher } from './scene.ts'

const AT_ONCE = { after: (_ms, task) => task(), turn: (task) => task(), isCutOff: () => false }
const REASON = /different primaries \("a": .*old.*"b": .*new.* earlier writes may be lost; stop the old/

function serverOf(name: string, transactions = []) {
  const engine = new MemoryStore().sourceFor(AT_ONCE).connect('')
  const log = []
  const commit = (transaction) => log.push(transaction) && engine.commit(transaction, 1000)
  for (const transaction of transactions) commit(transaction)
  return { name, engine, log, commit }
}

/** An engine whose address leads to another server, or to none, after `move`. */
function movable(first) {
  let server = first
  let moved = new AbortController()
  const reach = () => {
    if (server === undefined) throw unavailable('it is cut off')
    engine.primary = server.name
    return server
  }
  const engine = {
    epoch: 0,
    primary: undefined,
    read: async (range, ms) => reach().engine.read(range, ms),
    commit: async (transaction) => reach().commit(transaction),
    follow: (after, signal) => reach().engine.follow(after, AbortSignal.any([signal, moved.signal])),
    close: async () => {},
    move(next) {
      server = next
      engine.epoch += 1
      if (next === undefined) engine.primary = undefined
      moved.abort()
      moved = new AbortController()
    },
  }
  return engine
}

/** "b" has just reached a promoted copy, and "a" is still at the old primary. */
async function promoted(t) {
  const old = serverOf('old')
  const engines = { a: movable(old), b: movable(old) }
  const events = []
  const made = await scene(t, {
    wrapStore: (source, name) => ({ ...source, connect: () => engines[name] }),
    setup: (node, name) => {
      for (const kind of ['store:problem', 'store:available'])
        node.on(kind, ({ text }) => events.push({ name, kind, text }))
    },
  })
  await made.sim.settle(made.storeOf('c').put('before', 1))
  await made.sim.run(2000)
  const next = serverOf('new', old.log)
  engines.b.move(next)
  const stopped = () => events.filter(({ text }) => REASON.test(text)).map(({ name }) => name)
  return { ...made, ...engines, engines, old, next, events, stopped }
}

test('P16: members that reach different database primaries for 10 s reject writes, and report the split brain', async (t) => {
  const { sim, storeOf, failure, old, next, events, stopped } = await promoted(t)
  await sim.settle(storeOf('a').put('expires', 1, { ttl: 20_000 }))
  await sim.run(9000)
  t.deepEqual(events, [])
  await sim.run(5000)
  t.deepEqual(stopped().sort(), ['a', 'b'])
  const commits = [old.log.length, next.log.length]
  for (const store of [
    storeOf('a'),
    storeOf('b'),
    storeOf('c'),
    (await sim.client({ seeds: ['d'] })).store,
  ]) {
    const error = await failure(store.put('during', 1))
    t.like(error, { code: 'STORE_UNAVAILABLE', outcome: 'rejected' })
    t.regex(error.message, REASON)
  }
  const { problem, servers } = await sim.settle(storeOf('c').status())
  for (const text of [problem.message, servers[0].problem, servers[1].problem]) t.regex(text, REASON)
  t.deepEqual([old.log.length, next.log.length, events.length], [...commits, 2])
})

for (const [ending, end] of Object.entries({
  'both members reach the new primary': ({ a, next }) => a.move(next),
  'the old primary stops': ({ a }) => a.move(undefined),
  'the member at the old primary dies': ({ sim }) => sim.crash('a'),
}))
  test(`P16: the store recovers from a split brain, with higher tokens and reset watches, when ${ending}`, async (t) => {
    const made = await promoted(t)
    const { sim, storeOf, events } = made
    const seen = watcher(storeOf('c'), '')
    await sim.settle(storeOf('b').put('kept', 1))
    await sim.run(1000)
    // The old primary gets the higher tokens, from a later opening.
    made.a.move(made.old)
    await sim.settle(storeOf('a').put('lost', 1))
    const lock = holder(sim, storeOf('a'), 'job')
    await sim.run(30_000)
    t.is(lock.error.code, 'LOCK_LOST')
    end(made)
    await sim.run(5000)
    t.true((await sim.settle(storeOf('b').lock('job', ({ token }) => token))) > lock.lock.token)
    await sim.settle(storeOf('c').put('after', 1))
    await sim.run(10_000)
    const since = seen.items.slice(seen.items.findLastIndex(({ reset }) => reset))
    const keys = since.flatMap(({ changes }) => changes.map(({ key }) => key))
    t.deepEqual(keys.sort(), ['after', 'before', 'kept'])
    t.notRegex(JSON.stringify(await sim.settle(storeOf('c').status())), /primaries/)
    t.like(
      events.findLast(({ name }) => name === 'b'),
      { kind: 'store:available' },
    )
  })

for (const [what, happen] of Object.entries({
  'switches to the new one after 8 s': ({ sim, a, next }) => sim.after(8000, () => a.move(next)),
  'is cut off from the database': ({ a }) => a.move(undefined),
  'is dead': ({ sim }) => sim.crash('a'),
  'is frozen': ({ sim }) => sim.pause('a'),
  'is blocked for 20 s': ({ sim, a, next }) => {
    sim.stall('a', 20_000)
    a.move(next)
  },
}))
  test(`P16: a member at the old database primary does not block the writes of others if it ${what}`, async (t) => {
    const made = await promoted(t)
    happen(made)
    await made.sim.run(30_000)
    await made.sim.settle(made.storeOf('b').put('after', 1))
    t.deepEqual(made.stopped(), [])
  })

/** Starts "b" again, with an engine that reaches this server. */
function restartAt({ sim, engines }, server) {
  sim.crash('b')
  engines.b = movable(server)
  return sim.restart('b')
}

test('P16: a member that starts during a split brain confirms no write', async (t) => {
  const made = await promoted(t)
  const { sim, storeOf, failure, next } = made
  await sim.run(15_000)
  await restartAt(made, next)
  const write = (store, key) => store.put(key, 1).catch((error) => error)
  // The first one comes before "b" has met anybody.
  const writes = [write(storeOf('b'), 'first')]
  await sim.run(300)
  writes.push(...['a', 'b', 'c', 'd'].map((name) => write(storeOf(name), name)))
  for (const error of await sim.settle(Promise.all(writes), 20_000)) t.regex(error.message ?? '', REASON)
  t.like(await failure(storeOf('b').lock('job', () => {})), { code: 'STORE_UNAVAILABLE' })
})

test("P16: a member that starts during a split brain waits for its peers' metadata before accepting a write", async (t) => {
  const made = await promoted(t)
  const { sim, storeOf, next } = made
  await sim.run(15_000)
  // The metadata of "a" arrives on the connection that "a" dials, two round trips after its WELCOME.
  sim.setFaults({ delayMs: [50, 50] })
  await restartAt(made, next)
  await sim.runUntil(() =>
    sim
      .node('b')
      .peers()
      .every(({ link }) => link === 'open'),
  )
  t.is(sim.node('b').peers().length, sim.names.length - 1)
  const error = await made.failure(storeOf('b').put('early', 1))
  t.regex(error.message, REASON)
})

test('P16: a member that starts during a database failover waits for the others, and reports no split brain', async (t) => {
  const made = await promoted(t)
  const { sim, storeOf, a, next, stopped } = made
  await restartAt(made, next)
  sim.after(3000, () => a.move(undefined))
  await sim.run(4000)
  await sim.settle(storeOf('b').put('after', 1))
  t.deepEqual(stopped(), [])
})
