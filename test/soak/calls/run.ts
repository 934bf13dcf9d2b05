/** The comparison of calls with release 0.6, which had no congestion control, and with the last release. */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { COMMITS } from '../../releases/commits.ts'
import { builtRelease } from '../../support/release-build.ts'
import { below, withSeed } from '../subject.ts'
import { compare } from './checker.ts'
import { planOf, play as playOn } from './workload.ts'

const LAST_RELEASE = Object.keys(COMMITS).at(-1)

function playRelease(name: string, plan) {
  const folder = builtRelease(name)
  if (folder === undefined) throw new Error(`The history of this clone lacks release ${name}`)
  return playOn(createRequire(import.meta.url)(join(folder, 'sim.cjs')), plan, name === LAST_RELEASE)
}

export async function play({ seed }) {
  const plan = planOf(seed)
  const [first, last] = [await playRelease('0.6', plan), await playRelease(LAST_RELEASE, plan)]
  const today = await withSeed(seed, (run) => playOn(run, plan, true))
  const { findings, counts } = compare(plan, first, today)
  const describe = (release: string, all) => all.map((finding) => JSON.stringify({ release, ...finding }))
  const recent = describe(LAST_RELEASE, compare(plan, last, today, true).findings)
  return { findings: [...describe('0.6', findings), ...recent], counts }
}

export const shortfalls = (counts) => below(counts, { succeeded: 50, 'quiet: judged meshes': 0.5 })
