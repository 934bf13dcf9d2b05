/** Lets a test name a peer where a state machine wants what it keeps for that peer. */

import type { Quota } from '../../src/base/quota.ts'
import { DEFAULT_PEER_BYTES, OperationTable, peerQuota } from '../../src/core/rpc/operation-table.ts'
import type { PeerOperations } from '../../src/core/rpc/pending-request.ts'
import { TRANSFER_BODY_BYTES } from '../../src/core/wire/limits.ts'
import { connection } from './samples.ts'

type Named<A extends readonly unknown[], S> = { [I in keyof A]: A[I] extends S ? string : A[I] }

/** A machine whose methods take a name for each `S`. */
export type ByName<M, S> = {
  readonly [K in keyof M]: M[K] extends (...args: infer A) => infer R ? (...args: Named<A, S>) => R : M[K]
}

/** `states` has what the machine keeps for each peer. */
export function byName<M extends object, S extends object>(
  machine: M,
  states: Readonly<Record<string, S>>,
): ByName<M, S> {
  const stateOf = (arg: unknown): unknown => (typeof arg === 'string' ? (states[arg] ?? arg) : arg)
  return new Proxy(machine, {
    get: (target, key) => {
      const value = Reflect.get(target, key, target) as unknown
      if (typeof value !== 'function') return value
      return (...args: unknown[]) => value.apply(target, args.map(stateOf))
    },
  }) as unknown as ByName<M, S>
}

/** Room for what may wait for one peer. */
export function roomForPeer(maxBytes = DEFAULT_PEER_BYTES): Quota {
  return peerQuota(maxBytes, TRANSFER_BODY_BYTES, 64 * 1024 * 1024)
}

/** What a Caller keeps for a peer. */
export function callee(name: string, at = 1, quota = roomForPeer()): PeerOperations {
  return new OperationTable(name, connection(at), quota)
}
