/** A store that takes no writes (P17), and the readiness of a member that has never opened its store. */

import test from 'ava'
import { ZmqnetError } from '../../../../src/errors.ts'
import { WriteHealth } from '../../../../src/features/store/server/write-health.ts'
import { ReadinessCheck } from '../../../../src/monitor/health.ts'
import { simulate } from '../../../../src/sim/index.ts'
import { changed } from '../../../soak/store/plants.ts'

/** `faults` has, by member, the code with which its reads or commits fail. */
async function scene(t, faults, options = {}) {
  const failing = (name, kind, engine) => (request, ms) =>
    faults[name]?.[kind] === undefined
      ? engine[kind](request, ms)
      : Promise.reject(
          new ZmqnetError({ code: faults[name][kind], outcome: 'rejected', message: 'no; mend it' }),
        )
  const wrapStore = (source, name) =>
    changed(source, (engine) => ({
      read: failing(name, 'read', engine),
      commit: failing(name, 'commit', engine),
    }))
  const sim = await simulate({ seed: 1, nodes: ['a'], store: true, wrapStore, ...options })
  t.teardown(() => sim.close())
  await sim.run(2000)
  return sim
}

test('P17: store.status() reports commits that fail for 5 s, until one succeeds or none fails for a minute', async (t) => {
  const faults = { a: {} }
  const sim = await scene(t, faults)
  const { store } = sim.node('a')
  const problemAfter = async (deadline) => {
    faults.a.commit = 'STORE_UNAVAILABLE'
    await sim.settle(store.put('a', 2, { deadline }).catch(() => {}))
    return await problem()
  }
  const problem = async () => {
    await sim.run(1100)
    const status = await sim.settle(store.status())
    t.is(status.problem, undefined)
    return status.servers[0].problem
  }
  await sim.settle(store.put('a', 1))
  t.is(await problemAfter(3000), undefined)
  t.regex(await problemAfter(3000), /^it takes no writes: no/)
  t.like(await sim.settle(store.get('a')), { value: 1 })
  await sim.run(60_000)
  t.is(await problem(), undefined)
  t.truthy(await problemAfter(6000))
  faults.a.commit = undefined
  await sim.settle(store.put('a', 3))
  t.is(await problem(), undefined)
})

test('a member that has never opened its store is not ready, unless the database is down for all', async (t) => {
  const down = { read: 'STORE_UNAVAILABLE' }
  const faults = { a: down, b: down }
  const sim = await scene(t, faults, { nodes: ['a', 'b'] })
  const isReady = async (name, peers) => {
    await sim.run(2000)
    return (await sim.settle(new ReadinessCheck(sim.node(name)).whyNotReady(peers))).length === 0
  }
  t.true(await isReady('b'))
  faults.b = { read: 'STORE_FAILED' }
  t.deepEqual([await isReady('b'), await isReady('b', 1)], [false, true])
  Object.assign(faults, { a: {}, b: down })
  t.deepEqual([await isReady('a'), await isReady('b')], [true, false])
  Object.assign(faults, { a: { read: 'STORE_FAILED' }, b: {} })
  t.deepEqual([await isReady('a'), await isReady('b')], [true, true])
})

test('P17: WriteHealth reports the first commit error of a series, not the follow-up errors', (t) => {
  const health = new WriteHealth()
  t.is(health.failed(0, 1, 'read-only'), undefined)
  t.is(health.failed(5000, 5001, 'connection lost'), 'read-only')
  health.reset(6000)
  t.is(health.failed(6000, 11_000, 'locked'), 'locked')
})
