/**
 * On a link with room to spare, calls behave as in release 0.6, which had no congestion control, and as in the
 * last release.
 */

import test from 'ava'
import { withRelease } from '../../releases/0.6/release.ts'
import { RELEASE as SEVEN } from '../../releases/0.7/release.ts'
import { RELEASE as NINE } from '../../releases/0.9/release.ts'
import { RELEASE as TEN } from '../../releases/0.10/release.ts'
import { seedCount } from '../../support/long.ts'
import { simOf, today } from '../../support/release.ts'
import { compare } from './checker.ts'
import { planOf, play } from './workload.ts'

async function compared(seed, old, version) {
  const plan = planOf(seed)
  return compare(plan, await play(simOf(old), plan), await play(simOf(version), plan))
}

test.serial(
  'simulated calls and sends that succeed on 0.6 still succeed, in the same order',
  withRelease,
  async (t, old) => {
    const total = { succeeded: 0, firstBurst: 0 }
    for (let seed = 1; seed <= seedCount(10); seed += 1) {
      const { findings, counts } = await compared(seed, old, today)
      t.deepEqual(findings.slice(0, 3), [], `seed ${seed}`)
      t.true(counts.succeeded >= 50, `seed ${seed}`)
      for (const key of Object.keys(total)) total[key] += counts[key]
    }
    t.log(`${total.succeeded} operations succeeded in both, ${total.firstBurst} failed in a first burst`)
  },
)

for (const [regression, seed, expected] of [
  ['calls of a CPU-bound caller fail with NOT_SENT', 133, { code: 'NOT_SENT' }],
  ['a burst after a pause fails with TIMEOUT', 192, { code: 'TIMEOUT' }],
  ['a send overtakes calls after an earlier stall', 126, { kind: 'overtook' }],
])
  test.serial(
    `the comparison with 0.6 detects this regression of 0.7, now fixed: ${regression}`,
    withRelease,
    (t, old) =>
      SEVEN.withRelease.exec(t, async (_, seven) => {
        t.like((await compared(seed, old, seven)).findings[0], expected)
        t.deepEqual((await compared(seed, old, today)).findings, [])
      }),
  )

async function findingsSince(seed, old, version) {
  const plan = planOf(seed)
  return compare(plan, await play(simOf(old), plan, true), await play(simOf(version), plan, true), true)
    .findings
}

test.serial(
  'simulated calls and sends that succeed on 0.10 still succeed, in the same order',
  TEN.withRelease,
  async (t, ten) => {
    // In seed 55, the worker blocks right after the first burst of a new link.
    for (const seed of [1, 2, 3, 16, 55])
      t.deepEqual(await findingsSince(seed, ten, today), [], `seed ${seed}`)
  },
)

test.serial(
  'the comparison with 0.9 detects that 0.10 reorders calls to a single worker, which is now fixed',
  NINE.withRelease,
  (t, nine) =>
    TEN.withRelease.exec(t, async (_, ten) => {
      t.like((await findingsSince(16, nine, ten))[0], { kind: 'overtook' })
      t.deepEqual(await findingsSince(16, nine, today), [])
    }),
)
