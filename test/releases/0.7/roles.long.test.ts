/**
 * Programs written against release 0.7 for its new options of jobs. They run with today's package alone, and
 * with 0.7 in each role of a mesh.
 */

import { signal, until } from '../../support/mesh.ts'
import { eventually, testRoles, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const HOUR = 3_600_000

async function ordersByPriority(t, { worker }, { jobs }, verb) {
  const order = []
  worker.handle(verb, (priority) => void order.push(priority))
  await jobs.limit(verb, { concurrency: 1 })
  await jobs.pause(verb)
  for (const priority of [0, 10, 5]) await jobs.add(verb, priority, { priority })
  await jobs.resume(verb)
  await until(() => order.length === 3, 'all jobs have run')
  t.deepEqual(order, [10, 5, 0])
  t.deepEqual((await jobs.status()).verbs.find((each) => each.verb === verb).limits, { concurrency: 1 })
}

async function replacesRunning(t, { worker }, { jobs }, verb) {
  const [gate, bodies] = [signal(), []]
  worker.handle(verb, (body) => bodies.push(body) && gate.promise.then(() => body))
  await jobs.add(verb, 'old', { id: 'j' })
  await until(() => bodies.length > 0, 'the job runs')
  t.like(await jobs.add(verb, 'new', { id: 'j', replace: true }), { added: true })
  gate.resolve()
  t.is(await jobs.result(verb, 'j', WAIT), 'new')
  t.deepEqual(bodies, ['old', 'new'])
}

async function waitsAndExpires(t, { worker, versionOf }, { jobs }, verb) {
  const runs = []
  worker.handle(verb, (_, { attempt, attempts }) => {
    runs.push(`${attempt} of ${attempts}`)
    throw runs.length === 1 ? versionOf('worker').library.retryLater(HOUR) : new Error('no')
  })
  await jobs.add(verb, 1, { id: 'j', attempts: 2, backoff: 0, keepFailed: 0 })
  await eventually(async () => (await jobs.get(verb, 'j')).at > Date.now() + HOUR / 2)
  t.true(await jobs.promote(verb, 'j'))
  await eventually(async () => (await jobs.get(verb, 'j')) === undefined)
  t.deepEqual(runs, ['1 of 2', '1 of 2', '2 of 2'])
}

testRoles(RELEASE, 'job priorities, replacements and pauses', [
  ordersByPriority,
  replacesRunning,
  waitsAndExpires,
])
