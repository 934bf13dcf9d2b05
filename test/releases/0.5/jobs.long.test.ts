/** Members of release 0.5 as the workers of jobs, and the guards of the header and the lock against them. */

import { once } from 'node:events'
import test from 'ava'
import { AS_JOB, askWorker, attemptHeaders } from '../../../src/features/jobs/attempts.ts'
import { hostOf } from '../../../src/node/host.ts'
import { HANGS_MS, temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { withRelease } from './release.ts'

const PATIENT = { deadline: HANGS_MS, wait: HANGS_MS }

async function clientAt(t, { library }, { name, address }) {
  const client = await library.connect(name, { seeds: [address], timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

test.serial(
  'a 0.5 worker runs jobs, and runs an unfinished one again when the job runner changes',
  withRelease,
  async (t, release) => {
    const old = await start(t, release, { name: 'old', store: { dir: temporaryFolder(t) } })
    const seen = []
    old.handle('work', async (body, { id, client, signal }) => {
      if (seen.push([id, client]) === 1) await once(signal, 'abort')
      return body
    })
    const first = await start(t, today, { name: 'first', seeds: [old.address], jobs: true })
    await first.store.get('opened', { deadline: HANGS_MS })
    const client = await clientAt(t, today, first)
    await client.jobs.add('work', 'done', { id: 'a', backoff: 0 })
    await until(() => seen.length > 0, 'the first attempt')
    const next = await start(t, today, { name: 'next', seeds: [old.address], jobs: true })
    await next.store.get('opened', { deadline: HANGS_MS })
    await first.close({ drain: HANGS_MS })
    t.is(await next.jobs.result('work', 'a'), 'done')
    t.deepEqual(seen, Array(2).fill(['a', client.name]))
  },
)

test.serial(
  'W14: a call with the zmqnet.job header that a 0.5 member forwards is not treated as a job',
  withRelease,
  async (t, release) => {
    const old = await start(t, release, { name: 'old' })
    const node = await start(t, today, { name: 'new', seeds: [old.address] })
    node.handle('inner', (_, { attempt, headers }) => [attempt, 'zmqnet.job' in headers])
    old.handle('outer', (_, context) => context.call('inner', 1, { ...PATIENT, headers: context.headers }))
    const headers = attemptHeaders({ run: 'a', attempt: 7, deadlineMs: HANGS_MS })
    const whole = { ...PATIENT, headers }
    const nested = await hostOf(node).call('outer', 1, whole, AS_JOB)
    const relayed = await (await clientAt(t, today, old)).call('inner', 1, whole)
    for (const [attempt, hasHeader] of [nested, relayed])
      t.deepEqual([attempt === 7, hasHeader], [false, false])
    t.deepEqual(await askWorker(hostOf(node), { runs: ['a'] }, { to: 'new' }), [{ state: 'absent' }])
  },
)

test.serial(
  "W14: store.lock('zmqnet.jobs') from a 0.5 client rejects with NOT_ALLOWED",
  withRelease,
  async (t, release) => {
    const node = await start(t, today, { name: 'new', store: { dir: temporaryFolder(t) } })
    await node.store.get('opened', { deadline: HANGS_MS })
    const { store } = await clientAt(t, release, node)
    await t.throwsAsync(store.lock('zmqnet.jobs', String), { code: 'NOT_ALLOWED', message: /runner of jobs/ })
    t.is(await store.lock('jobs', () => 'held'), 'held')
  },
)
