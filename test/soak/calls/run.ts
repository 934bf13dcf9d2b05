/** The comparison of calls with the last release. */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { LAST_RELEASE } from '../../releases/commits.ts'
import { builtRelease } from '../../support/release-build.ts'
import { below, withSeed } from '../subject.ts'
import { compare } from './checker.ts'
import { planOf, play as playOn } from './workload.ts'

export async function play({ seed }) {
  const folder = builtRelease(LAST_RELEASE)
  if (folder === undefined) throw new Error(`The history of this clone lacks release ${LAST_RELEASE}`)
  const plan = planOf(seed)
  const before = await playOn(createRequire(import.meta.url)(join(folder, 'sim.cjs')), plan)
  const { findings, counts } = compare(plan, before, await withSeed(seed, (run) => playOn(run, plan)))
  return { findings: findings.map((finding) => JSON.stringify(finding)), counts }
}

export const shortfalls = (counts) => below(counts, { succeeded: 50, 'quiet: judged meshes': 0.5 })
