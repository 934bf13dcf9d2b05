/** New limits end a pause with a warning, or keep it. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

for (const role of ['member', 'client'])
  test(`jobs.limit() on a ${role} keeps a verb paused with keepPause, and otherwise resumes it with a warning`, async (t) => {
    await using sim = await simulate({ seed: 1, nodes: ['hub'], store: true })
    const { jobs } = role === 'client' ? await sim.client('hub') : sim.node('hub')
    const limitsAfter = async (change) => (await sim.settle(change.then(() => jobs.status()))).verbs[0].limits
    const warnings = () => sim.trace.filter((line) => line.includes('have ended its pause'))
    await sim.settle(jobs.add('v'))
    t.like(await limitsAfter(jobs.limit('v', { concurrency: 2 }, { keepPause: true })), { concurrency: 2 })
    await sim.settle(jobs.pause('v'))
    const limits = { concurrency: 3, perSecond: 5 }
    t.like(await limitsAfter(jobs.limit('v', limits, { keepPause: true })), { concurrency: 0 })
    t.like(await limitsAfter(jobs.resume('v')), limits)
    await sim.settle(jobs.limit('v', limits))
    t.deepEqual(warnings(), [])
    await sim.settle(jobs.pause('v'))
    t.like(await limitsAfter(jobs.limit('v', limits)), limits)
    t.regex(warnings().join(), role === 'client' ? /client-1 +log warn/ : /hub +log warn/)
    await t.throwsAsync(jobs.limit('v', {}, { keepPause: 'yes' }), { code: 'INVALID_ARGUMENT' })
  })
