/**
 * A program written against release 0.8 for `keepPause`. It runs with today's package alone, and with 0.8 in
 * each role of a mesh.
 */

import { testRoles, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

async function keepsPause(t, { worker }, { jobs }, verb) {
  const limits = async () => (await jobs.status()).verbs.find((each) => each.verb === verb).limits
  worker.handle(verb, (body) => body)
  await jobs.pause(verb)
  await jobs.add(verb, 'late', { id: 'j' })
  await jobs.limit(verb, { concurrency: 4 }, { keepPause: true })
  t.like(await limits(), { concurrency: 0 })
  t.like(await jobs.get(verb, 'j'), { state: 'waiting' })
  await jobs.resume(verb)
  t.is(await jobs.result(verb, 'j', WAIT), 'late')
  t.deepEqual(await limits(), { concurrency: 4 })
}

testRoles(RELEASE, 'job limits with keepPause', [keepsPause])
