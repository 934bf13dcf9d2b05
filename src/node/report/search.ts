/**
 * Says why a node has not found its mesh, for the results and errors of operations that need other members.
 */

import { addressOf } from '../../base/endpoint.ts'
import type { ProtocolCore } from '../../core/core.ts'

/** Returns undefined if the node has tried all members that it has heard of, or has none to look for. */
export function describeSearch({ mesh, self }: ProtocolCore): string | undefined {
  if (mesh === undefined) return undefined
  const { introduced, isAlone, discovery } = mesh.membership
  const unmet = [...introduced.values()].find(({ problem }) => problem === '')
  if (unmet !== undefined)
    return `"${self.name}" is still joining its mesh: "${unmet.card.name}" has not answered`
  if (discovery.hasFoundMesh || (isAlone && discovery.hasLooked && discovery.isOnlySeed)) return undefined
  const seed = discovery.silentSeed
  if (!isAlone || seed === undefined) return `"${self.name}" is still looking for the members of its mesh`
  return describeUnreached(self.name, `the seed ${addressOf(seed.address)}`, seed.problem)
}

export function describeLoneStart(self: string): string {
  return `"${self}" has just started, and the members of its mesh may not have found it yet; try again`
}

export function describeUnreached(self: string, target: string, problem = ''): string {
  const remedy = 'check that address, and that its node runs'
  return `"${self}" has not reached its mesh at ${target} (${problem || 'no answer'}); ${remedy}`
}
