/**
 * Records, in chronological order, the faults injected into nodes and the resources that nodes still held
 * after closing. The checkers need this because a dead node completes nothing, and a frozen node completes
 * operations late.
 */

/** A start of a node, or the injection or end of a fault in it. */
export interface Incident {
  readonly atMs: number
  readonly name: string
  readonly kind: 'up' | 'crash' | 'stop' | 'pause' | 'resume' | 'stall' | 'skew'
  /** The end of a stall. */
  readonly untilMs?: number
  /** The clock rate after a skew. */
  readonly rate?: number
}

/** The resources that a node still held after closing. After a clean close, they are all 0 or false. */
export interface Remains {
  readonly atMs: number
  readonly name: string
  readonly incarnation: number
  /** `NodeStatus.pending` of the node. */
  readonly pending: number
  readonly hasAlarm: boolean
  readonly sockets: number
}

/** A period in which the network reordered messages, at least in one direction. */
export interface Disorder {
  readonly fromMs: number
  /** Infinity while the period is ongoing. */
  readonly untilMs: number
}

/** The records of one simulation. */
export class IncidentLog {
  readonly incidents: Incident[] = []
  readonly remains: Remains[] = []
  readonly disorders: Disorder[] = []
  /** The errors that nodes logged. */
  readonly errors: string[] = []

  /** Records whether the network reorders messages from now on. */
  setReordering(nowMs: number, isReordering: boolean): void {
    const last = this.disorders.at(-1)
    const isOpen = last?.untilMs === Number.POSITIVE_INFINITY
    if (isOpen === isReordering) return
    if (last === undefined || !isOpen) {
      this.disorders.push({ fromMs: nowMs, untilMs: Number.POSITIVE_INFINITY })
    } else {
      this.disorders.splice(-1, 1, { fromMs: last.fromMs, untilMs: nowMs })
    }
  }
}
