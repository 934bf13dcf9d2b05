/** What a job keeps of its error and of a dropped result, between release 0.10 and today. */

import test from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { bothWays } from '../shared/mesh.ts'
import { meshOf, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const THROWN = { name: 'RangeError', code: 'E_STOCK', status: 409 }
const CAUSE = { name: 'Error', code: 'EPIPE' }
const BOTH = ['large', 'map']
const HANDLERS = {
  fail: () => Promise.reject(Object.assign(new RangeError('no stock', { cause: CAUSE }), THROWN)),
  large: () => Buffer.alloc(300_000),
  map: () => new Map(),
}

async function runAll(worker, { jobs }) {
  for (const [verb, handler] of Object.entries(HANDLERS)) {
    worker.handle(verb, handler)
    await jobs.add(verb, 1, { id: 'j', attempts: 1 })
    await jobs.result(verb, 'j', WAIT).catch(() => {})
  }
}

async function showsFailure(t, { jobs }) {
  const { code, remoteCode, remote } = await t.throwsAsync(jobs.result('fail', 'j', WAIT))
  // The cause arrives only if no release on its way is older.
  const { cause = CAUSE, ...rest } = remote
  t.deepEqual([code, remoteCode, rest], ['HANDLER_FAILED', 'E_STOCK', { message: 'no stock', ...THROWN }])
  t.deepEqual(cause, CAUSE)
}

/** Asserts that both jobs are done without a result. Returns the verbs of those that have `resultDropped`. */
async function listDropped(t, { jobs }) {
  const verbs = []
  for (const verb of BOTH) {
    const job = await jobs.get(verb, 'j', WAIT)
    t.like(job, { state: 'done', attempt: 1, result: undefined })
    t.is(await jobs.result(verb, 'j', WAIT), undefined)
    if (job.resultDropped) verbs.push(verb)
  }
  return verbs
}

bothWays(RELEASE)(
  'the other version reads stored job errors and jobs whose result was dropped',
  async (t, { versions: [writer, reader] }) => {
    const options = { store: { dir: temporaryFolder(t) }, jobs: true }
    const old = await start(t, writer, options)
    await runAll(old, old)
    await old.close()
    const node = await start(t, reader, options)
    await showsFailure(t, node)
    t.deepEqual(await listDropped(t, node), [])
    await node.close()
    t.deepEqual(await listDropped(t, await start(t, today, options)), writer === today ? BOTH : [])
  },
)

// The hub is the client's node, and reads the records for it.
for (const [names, atProducer, atClient] of [
  [['worker'], ['large'], ['large']],
  [['runner'], [], []],
  [['hub'], BOTH, []],
  [['producer', 'client'], [], BOTH],
])
  test.serial(
    `job errors and dropped results reach the producer and the client, with 0.10 as ${names}`,
    RELEASE.withRelease,
    async (t, release) => {
      const { worker, producer, client } = await meshOf(t, (name) => (names.includes(name) ? release : today))
      await runAll(worker, producer)
      for (const user of [producer, client]) await showsFailure(t, user)
      t.deepEqual([await listDropped(t, producer), await listDropped(t, client)], [atProducer, atClient])
    },
  )
