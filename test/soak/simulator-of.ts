/** The simulator of today's source, or of a release, for the runs that use only the public API. */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { seededRandom } from '../../src/base/random.ts'
import * as today from '../../src/sim/index.ts'
import { builtRelease } from '../support/release-build.ts'
import type { Plan } from './subject.ts'

export function simulatorOf(release: string | undefined) {
  if (release === undefined) return today
  const folder = builtRelease(release)
  if (folder === undefined) throw new Error(`The history of this clone lacks release ${release}`)
  return createRequire(import.meta.url)(join(folder, 'sim.cjs'))
}

/** Plays one seed of a scene, and ends its simulations. */
export async function playScene({ seed, release }: Pick<Plan, 'seed' | 'release'>, scene) {
  let result: Awaited<ReturnType<typeof scene>>
  await simulatorOf(release)
    .forEachSeed({ from: seed, count: 1, traceLines: 0 }, async ({ simulate }) => {
      result = await scene({ random: seededRandom(seed), simulate })
    })
    .catch((error) => Promise.reject(error.cause ?? error))
  return result
}
