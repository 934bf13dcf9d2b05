/** Keys for secure transports: everybody in a test has the same gate key, and each node a pair of its own. */

import { curvePairOf, newSecret } from '../../src/keys/keys.ts'
import type { TransportKeys } from '../../src/transport/transport.ts'

const gate = curvePairOf(newSecret())

/** The keys of one more member. */
export function memberKeys(): TransportKeys {
  return { gate, own: curvePairOf(newSecret()) }
}

/** The keys of somebody who has an invitation to another mesh, or who made them up. */
export function strangerKeys(): TransportKeys {
  return { gate: curvePairOf(newSecret()), own: curvePairOf(newSecret()) }
}
