/** What a job keeps of its error and of a dropped result, between release 0.10 and today. */

import test from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { bothWays } from '../shared/mesh.ts'
import { meshOf, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const THROWN = { name: 'RangeError', code: 'E_STOCK', status: 409 }
const HANDLERS = {
  fail: () => Promise.reject(Object.assign(new RangeError('no stock'), THROWN)),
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
  t.deepEqual([code, remoteCode, remote], ['HANDLER_FAILED', 'E_STOCK', { message: 'no stock', ...THROWN }])
}

bothWays(RELEASE)('the stored ends of jobs open', async (t, { versions: [writer, reader] }) => {
  const options = { store: { dir: temporaryFolder(t) }, jobs: true }
  const old = await start(t, writer, options)
  await runAll(old, old)
  await old.close()
  const node = await start(t, reader, options)
  await showsFailure(t, node)
})

for (const names of [['worker'], ['runner'], ['hub'], ['producer', 'client']])
  test.serial(`the ends of jobs arrive, with 0.10 as ${names}`, RELEASE.withRelease, async (t, release) => {
    const { worker, producer, client } = await meshOf(t, (name) => (names.includes(name) ? release : today))
    await runAll(worker, producer)
    for (const user of [producer, client]) await showsFailure(t, user)
  })
