/** The comparison of calls with release 0.6. */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { builtRelease } from '../../support/release-build.ts'
import { below, withSeed } from '../subject.ts'
import { compare } from './checker.ts'
import { planOf, play as playOn } from './workload.ts'

export async function play({ seed }) {
  const folder = builtRelease('0.6')
  if (folder === undefined) throw new Error('The history of this clone lacks release 0.6')
  const plan = planOf(seed)
  const before = await playOn(createRequire(import.meta.url)(join(folder, 'sim.cjs')), plan)
  const { findings, counts } = compare(plan, before, await withSeed(seed, (run) => playOn(run, plan)))
  return { findings: findings.map((finding) => JSON.stringify(finding)), counts }
}

export const shortfalls = (counts) => below(counts, { succeeded: 50 })
