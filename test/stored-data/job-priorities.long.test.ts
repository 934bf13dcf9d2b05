/**
 * Stored priorities, replacements and pauses open whole, and are worked off. The tests run at once, since each
 * waits 10 s for the lost worker of a replaced job.
 */

import { once } from 'node:events'
import { HANGS_MS, until } from '../support/mesh.ts'
import { today } from '../support/release.ts'
import { BODY, eventually, start, WAIT } from '../support/release-nodes.ts'
import { testStoredJobs } from './job-stores.ts'

const HOUR = 3_600_000
const LIMITS = { concurrency: 1, perSecond: 50 }
/** The jobs of the paused verb "mail", by id. */
const MAILS = {
  plain: {},
  demoted: { priority: 9 },
  doomed: { priority: 3, attempts: 1, keepFailed: 0 },
  delayed: { priority: 7, delay: HOUR },
  urgent: { priority: 10 },
}

async function shownBy({ jobs }) {
  const { verbs } = await jobs.status()
  const waiting = await Promise.all(verbs.map(({ verb }) => jobs.list(verb, 'waiting')))
  return verbs.map(({ verb, limits }, index) => ({ verb, limits, waiting: waiting[index].jobs }))
}

async function fill(t, release, node) {
  const { jobs, address } = node
  const runner = await start(t, release, { name: 'runner', seeds: [address], jobs: true })
  const worker = await start(t, release, { name: 'worker', seeds: [address] })
  let hasBegun = false
  worker.handle('sync', async (_, { signal }) => {
    hasBegun = true
    await once(signal, 'abort')
  })
  await jobs.add('sync', 'old', { id: 'j' })
  await until(() => hasBegun, 'the job runs')
  await jobs.add('sync', BODY, { id: 'j', replace: true, priority: 2 })
  await jobs.limit('mail', LIMITS)
  await jobs.pause('mail')
  for (const [id, options] of Object.entries(MAILS)) await jobs.add('mail', id, { id, ...options })
  await jobs.add('mail', 'replaced', { id: 'demoted', replace: true, priority: 1 })
  // The runner goes first, so that nobody records the end of the replaced job.
  await runner.close({ drain: HANGS_MS })
  await worker.close({ drain: 0 })
  return await shownBy(node)
}

async function worksOff(t, node, shown) {
  const { jobs } = node
  t.like(await shownBy(node), shown)
  const [mails, syncs] = [[], []]
  node.handle('sync', (body, { attempt }) => void syncs.push({ body, attempt }))
  node.handle('mail', (body) => {
    mails.push(body)
    if (body === 'doomed') throw new Error('no')
  })
  await start(t, today, { name: 'next', seeds: [node.address], jobs: true })
  t.true(await jobs.promote('mail', 'delayed'))
  await jobs.result('sync', 'j', WAIT)
  t.deepEqual(syncs, [{ body: BODY, attempt: 1 }])
  t.deepEqual(mails, [], 'the pause holds')
  await jobs.resume('mail')
  await jobs.result('mail', 'plain', WAIT)
  t.deepEqual(mails, ['urgent', 'delayed', 'doomed', 'replaced', 'plain'])
  await eventually(async () => (await jobs.get('mail', 'doomed')) === undefined)
  t.like((await jobs.status()).verbs[0], { verb: 'mail', due: 0, done: 4, limits: LIMITS })
}

testStoredJobs('priorities', { fill, worksOff })
