/** What a failed job keeps of its error, and who gets it. */

import test from 'ava'
import { z } from 'zod'
import { pack } from '../../../src/features/jobs/records.ts'
import { scene } from './runner/scene.ts'

const cause = { name: 'Error', code: 'ECONNREFUSED' }

function download() {
  throw new TypeError('fetch failed', {
    cause: Object.assign(new Error('db'), cause),
  })
}

for (const [where, worker] of Object.entries({ 'on the runner': 'a', 'on another member': 'w' })) {
  test(`a job that fails ${where} keeps its error's name and cause for jobs.result() and jobs.get()`, async (t) => {
    const { sim, jobs } = await scene(t, { nodes: ['store', 'a', 'w'], jobs: ['a'] })
    sim.node(worker).handle('v', download)
    await jobs.add('v', 1, { id: 'j', attempts: 1 })
    const { remote, message } = await t.throwsAsync(jobs.result('v', 'j'))
    const { error, thrown } = await jobs.get('v', 'j')
    t.deepEqual(remote, { message: error, name: 'TypeError', cause })
    t.regex(message, /\(ECONNREFUSED\)$/)
    // A stack would make the simulator's runs depend on paths.
    t.deepEqual(thrown, { name: 'TypeError', cause })
  })

  test(`a job that fails schema validation ${where} stores its first issues, within 4 KiB`, async (t) => {
    const { sim, jobs } = await scene(t, { nodes: ['store', 'a', 'w'], jobs: ['a'] })
    sim.node(worker).handle('v', t.fail, { body: z.array(z.number('x'.repeat(200))) })
    await jobs.add('v', Array(100).fill('text'), { id: 'j' })
    await t.throwsAsync(jobs.result('v', 'j'))
    const { thrown } = await jobs.get('v', 'j')
    t.like(thrown.issues, [{ path: [0] }, { path: [1] }])
    t.true(pack(thrown).bytes.length <= 4096)
  })
}
