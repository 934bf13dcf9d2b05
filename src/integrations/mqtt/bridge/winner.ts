/**
 * Which retained value of a topic wins when a bridge connects and the two sides differ. README.md has the
 * rule as a table. It is decided once for each connection, and the copy is marked, so nothing goes to and
 * fro.
 */

import type { Mark } from './marks.ts'

/** An expiry crosses in whole seconds, and both sides round it. */
const EXPIRY_SLACK_MS = 2000

/** An empty payload says that the value was cleared. */
export interface InMesh {
  readonly payload: Buffer
  readonly writtenAt: number
  readonly expiresAt?: number | undefined
  /** `broker`: a device of this broker. `elsewhere`: another broker, or a mesh through a broker. */
  readonly origin: 'mesh' | 'broker' | 'elsewhere'
}

export interface AtBroker {
  readonly payload: Buffer
  readonly mark: Mark | undefined
  /** On the clock of this node. */
  readonly expiresAt?: number | undefined
}

export interface Knowledge {
  /** Whether the mesh has written this topic since all its messages had last arrived at the broker. */
  readonly isUnsent: boolean
  /** Whether the broker is known to have lost its memory. */
  readonly hasForgotten: boolean
  /** Whether the broker has come back with a file that may be older than the value of the mesh. */
  readonly isLost: boolean
  /** Whether the broker has told all its values, so that it has none for any other topic. */
  readonly isComplete: boolean
}

/** Undefined when nothing has to cross. */
export function winnerOf(
  mesh: InMesh | undefined,
  broker: AtBroker | undefined,
  { isUnsent, hasForgotten, isComplete, isLost }: Knowledge,
): 'mesh' | 'broker' | undefined {
  if (mesh === undefined) return broker?.payload.length ? 'broker' : undefined
  if (broker === undefined) {
    if (mesh.payload.length === 0 || mesh.origin === 'elsewhere') return undefined
    if (mesh.origin === 'mesh' || hasForgotten || isLost) return 'mesh'
    return isComplete ? 'broker' : undefined
  }
  const isNewHere = mesh.origin === 'mesh' && isUnsent
  if (mesh.payload.equals(broker.payload)) {
    // A device that repeats its value renews the expiry.
    const mayBeRenewed = broker.payload.length > 0 && !broker.mark?.isOwn && !isNewHere && !isLost
    return mayBeRenewed && !expireTogether(mesh.expiresAt, broker.expiresAt) ? 'broker' : undefined
  }
  if (broker.mark === undefined)
    return isNewHere || (isLost && mesh.origin !== 'elsewhere') ? 'mesh' : 'broker'
  // Clocks are asked last, because they may differ.
  if (isNewHere && broker.mark.isOwn) return 'mesh'
  return broker.mark.writtenAt > mesh.writtenAt ? 'broker' : 'mesh'
}

function expireTogether(one: number | undefined, other: number | undefined): boolean {
  return one === undefined || other === undefined ? one === other : Math.abs(one - other) <= EXPIRY_SLACK_MS
}
