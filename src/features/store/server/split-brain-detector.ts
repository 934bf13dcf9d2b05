/**
 * Detects that members of one store use different primaries (P16), as when a standby was promoted while the
 * old primary still runs. Compares the primaries in the node metadata, but cannot decide which is right.
 */

import type { PeerView } from '../../../node/api/views.ts'
import { type Host, MEMBER_CHANGES } from '../../../node/host.ts'
import { STORE_KEY, StoreMetadata } from '../protocol/messages.ts'

/**
 * During a restart or failover, the primaries differ for a few seconds. The grace period counts rounds
 * instead of time, so that a stall of this member does not use it up.
 */
const TOLERATED_ROUNDS = 10
/** For this many rounds, a new member rejects requests unless it has met the mesh. */
const DISCOVERY_ROUNDS = 2

type DetectorHost = Pick<Host, 'name' | 'peers' | 'on' | 'discovery'>

interface Report {
  readonly name: string
  readonly primary: string
}

interface PeerReport extends Report {
  readonly id: string | undefined
  /**
   * False for a busy or suspect member. Its metadata may be stale, so it neither begins nor ends a conflict.
   */
  readonly isCurrent: boolean
}

export class SplitBrainDetector {
  /** Why the store must not be used, and the remedy. Undefined if there is no conflict. */
  conflict: string | undefined
  readonly #host: DetectorHost
  #rounds = 0
  #roundsSinceStart = 0
  /** True if this member has agreed with all others on the primary since its start and its last conflict. */
  #hasAgreed = false
  #cached: readonly PeerReport[] | undefined

  constructor(host: DetectorHost) {
    this.#host = host
    for (const kind of MEMBER_CHANGES)
      host.on(kind, () => {
        this.#cached = undefined
      })
  }

  /** Call once a second, with the store id and primary that this member publishes. */
  compare(id: string | undefined, primary: string | undefined): void {
    this.#cached = undefined
    this.#roundsSinceStart += 1
    const reports = primary === undefined ? [] : this.#reports(id)
    const others = reports.filter((each) => each.primary !== primary)
    if (primary === undefined || others.length === 0) {
      this.#rounds = 0
      this.conflict = undefined
      this.#hasAgreed ||= reports.some(({ isCurrent }) => isCurrent)
      return
    }
    const other = others.find(({ isCurrent }) => isCurrent)
    if (other === undefined) return
    this.#rounds += 1
    if (this.#rounds <= TOLERATED_ROUNDS) return
    this.#hasAgreed = false
    this.conflict ??= textOf([{ name: this.#host.name, primary }, other])
  }

  /**
   * Returns a reason to reject a request during the grace period. That period is for members that follow a
   * failover one by one. A member that has never agreed with them may have started during a conflict.
   */
  refusal(id: string, primary: string | undefined): string | undefined {
    if (this.#hasAgreed || primary === undefined) return undefined
    if (this.#roundsSinceStart <= DISCOVERY_ROUNDS && !this.#hasMetMesh)
      return `"${this.#host.name}" is still joining the mesh`
    const other = this.#reports(id).find(
      (each) => each.primary !== primary && (each.isCurrent || this.#rounds > 0),
    )
    return other && textOf([{ name: this.#host.name, primary }, other])
  }

  /** Discovery can complete before a peer's metadata arrives, which comes when that peer dials back. */
  get #hasMetMesh(): boolean {
    const isUnknown = ({ state, version }: PeerView): boolean => state === 'alive' && version === undefined
    return this.#host.discovery === 'complete' && !this.#host.peers().some(isUnknown)
  }

  #reports(id: string | undefined): PeerReport[] {
    this.#cached ??= this.#host.peers().flatMap(({ name, state, busy, announced }) => {
      const metadata =
        state === 'dead' || state === 'left' ? undefined : StoreMetadata.decode(announced[STORE_KEY])
      if (metadata?.primary === undefined) return []
      return [{ name, id: metadata.id, primary: metadata.primary, isCurrent: state === 'alive' && !busy }]
    })
    return this.#cached.filter((each) => each.id === id)
  }
}

/** Sorts the reports, so that both members produce the same text and `doctor` prints it once. */
function textOf(reports: readonly Report[]): string {
  const both = reports.map(({ name, primary }) => `"${name}": started ${primary} UTC`).sort()
  return (
    `its members reach different primaries (${both.join(', ')}), so they have stopped, and earlier writes ` +
    'may be lost; stop the old primary, and let all members reach the same one'
  )
}
