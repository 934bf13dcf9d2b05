/**
 * What users see of the search in the local network.
 */

/** A node that was found in the local network. */
export interface LanNode {
  readonly name: string
  readonly network: string
  /** Where it answers, as a seed. */
  readonly address: string
}

/** The search in the local network. */
export interface LanView {
  /** The addresses of this machine in the networks where it searches. */
  readonly addresses: readonly string[]
  /** Why it cannot search; empty when it can. */
  readonly problem: string
  /** Milliseconds since a packet of another node arrived; undefined when none did. */
  readonly heardMs: number | undefined
}
