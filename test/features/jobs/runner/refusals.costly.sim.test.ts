/** Commits of the runner that the store will never accept (W29). */

import test from 'ava'
import { ZmqnetError } from '../../../../src/errors.ts'
import { IdRecord, keyOf, pack, waitingWrites } from '../../../../src/features/jobs/records.ts'
import { ended } from '../../../../src/features/jobs/runner/machine/transitions.ts'
import { HOUR, scene } from './scene.ts'

const JOB = {
  id: 'bad',
  body: pack(1),
  addedAt: 0,
  attempt: 0,
  attempts: 1,
  backoff: 1,
  deadline: 9,
  keep: 9,
}
const FAILED = { state: 'failed', error: 'The store refuses its record: not this' }

/** The engine refuses each commit with a put whose key and value, as one text, match `engine.refuses`. */
async function refusing(t, refuses, code = 'INVALID_ARGUMENT') {
  const engine = { refuses, refusals: 0 }
  const isRefused = ({ key, value }) => value && engine.refuses?.test(`${key} ${Buffer.from(value)}`)
  const wrapStore = (source) => ({
    ...source,
    connect(network) {
      const inner = source.connect(network)
      const commit = async (transaction, ms) => {
        if (!transaction.writes.some(isRefused)) return await inner.commit(transaction, ms)
        engine.refusals += 1
        throw new ZmqnetError({ code, outcome: 'rejected', message: 'not this' })
      }
      return { ...inner, commit }
    },
  })
  const all = await scene(t, { nodes: ['store', 'a'], jobs: ['a'], wrapStore })
  const { sim } = all
  /** Runs the job "bad" amid enough others for several transactions, of which every second one fails. */
  const runBatch = async (handler, options = {}) => {
    const { jobs } = sim.node('a')
    const add = (_, index) => jobs.add('v', index, { id: `${index}`, attempts: 1 })
    await sim.settle(jobs.add('v', 'body', { id: 'bad', ...options }))
    await sim.settle(Promise.all(Array.from({ length: 80 }, add)))
    sim.node('a').handle('v', (body) => {
      if (body === 'body') return handler()
      if (body % 2 === 0) throw new Error('even')
    })
    await sim.run(3000)
    const { refusals } = engine
    await sim.run(5000)
    t.is(engine.refusals, refusals, 'the runner has stopped trying')
    return (await all.jobs.status()).verbs[0]
  }
  const warns = (pattern) => sim.trace.some((line) => line.includes('log warn') && pattern.test(line))
  return { ...all, engine, runBatch, warns }
}

for (const code of ['INVALID_ARGUMENT', 'TOO_LARGE'])
  test(`W29: if the store refuses a job's error with ${code}, that job fails and the rest of its batch commits`, async (t) => {
    const { jobs, failures, runBatch, warns } = await refusing(t, /poison/, code)
    const status = await runBatch(() => Promise.reject(new Error('poison')))
    t.like(status, { done: 40, failed: 41, running: 0, due: 0 })
    t.like(await jobs.get('v', 'bad'), { ...FAILED, attempt: 1, body: 'body' })
    t.is(failures.length, 41)
    t.true(warns(/The store refuses a write for the jobs of "v": not this/))
  })

test("W29: if the store refuses a job's result, the job is done with resultDropped", async (t) => {
  const { jobs, runBatch } = await refusing(t, /poison/)
  t.like(await runBatch(() => 'poison'), { done: 41, failed: 40, running: 0, due: 0 })
  t.like(await jobs.get('v', 'bad'), { state: 'done', result: undefined, resultDropped: true })
})

test('W29: if the store refuses to mark a job as running, the job fails unstarted and can be retried', async (t) => {
  const { jobs, engine, keys, runBatch } = await refusing(t, /running\/v\/bad/)
  t.like(await runBatch(() => 7, { priority: 3 }), { done: 40, failed: 41, running: 0, due: 0 })
  t.like(await jobs.get('v', 'bad'), { ...FAILED, attempt: 0 })
  t.false((await keys()).some((key) => /^(now|p3)\//.test(key)))
  engine.refuses = undefined
  t.true(await jobs.retry('v', 'bad'))
  t.is(await jobs.result('v', 'bad'), 7)
})

test('W29: a cron job stays scheduled when the store refuses the outcome of one of its runs', async (t) => {
  const { sim, jobs } = await refusing(t, /poison/)
  sim.node('a').handle('v', () => Promise.reject(new Error('poison')))
  await jobs.add('v', 1, { id: 'bad', cron: '0 0 1 1 *' })
  await jobs.promote('v', 'bad')
  await sim.run(1000)
  t.like(await jobs.get('v', 'bad'), { state: 'waiting', error: FAILED.error })
  t.like((await jobs.list('v', 'failed')).jobs, [FAILED])
})

for (const [state, refuses] of [
  ['waiting', /(running|failed)\/v\/(\d+\/)?bad/],
  ['running', /(ends|failed)\/v\/\d+\/bad/],
])
  test(`W29: a ${state} job that the store refuses even to mark as failed is skipped, and can be canceled`, async (t) => {
    const { jobs, runBatch, warns } = await refusing(t, refuses)
    t.like(await runBatch(() => 7), { done: 40, failed: 40 })
    t.like(await jobs.get('v', 'bad'), { state })
    t.true(warns(/The job "bad" of "v" is skipped/))
    t.true(await jobs.cancel('v', 'bad'))
  })

test('W29: jobs.promote() rejects when the store refuses its write, and a later jobs.cancel() works', async (t) => {
  const { jobs, engine } = await refusing(t, undefined)
  await jobs.add('v', 1, { id: 'bad', delay: HOUR })
  engine.refuses = /later\/v\/\d+\/bad/
  await t.throwsAsync(jobs.promote('v', 'bad'), { message: /the store refuses the change: not this/ })
  t.true(await jobs.cancel('v', 'bad'))
})

test("W29: job records that lead to an oversized store key or value do not block the verb's other jobs", async (t) => {
  const { sim, jobs, work } = await scene(t, { nodes: ['store', 'a'], jobs: ['a'] })
  const huge = { ...JOB, headers: { filling: 'x'.repeat(256 * 1024 - 130) } }
  const astray = [keyOf('id', 'v', 'astray'), IdRecord.encode({ state: 'open', key: 'k'.repeat(2000) })]
  const put = Object.fromEntries([...waitingWrites('v', huge), astray])
  await sim.settle(sim.node('a').store.transaction({ put }))
  work('a')
  await jobs.result('v', (await jobs.add('v', {})).id, { deadline: 1000 })
  await t.throwsAsync(jobs.cancel('v', 'astray'), { message: /the store refuses the change/ })
  await jobs.result('v', (await jobs.add('v', {})).id, { deadline: 1000 })
})

test('W1: the runner retries a commit that fails with STORE_FAILED until the store accepts it', async (t) => {
  const { sim, jobs, engine, work } = await refusing(t, /ends\/v/, 'STORE_FAILED')
  work('a')
  await jobs.add('v', { reply: 7 }, { id: 'j' })
  await sim.run(5000)
  engine.refuses = undefined
  t.is(await jobs.result('v', 'j'), 7)
})

test("W7: a failed job's error text is stored as well-formed Unicode, truncated at a character boundary", (t) => {
  const outcome = { state: 'failed', error: `\ud83c${'🎉'.repeat(2000)}`, isFinal: true }
  const { failure } = ended('v', { job: JOB, outcome }, { wallNow: 0, jitter: 0 })
  t.is(failure.error, `\ufffd${'🎉'.repeat(1023)}`)
})
