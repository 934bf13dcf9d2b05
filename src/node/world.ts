/**
 * What a node gets from its environment: time, random numbers and the network. real-world.ts has the real
 * one, and the simulator has a simulated one. The node does not notice the difference.
 */

import type { Clock } from '../base/clock.ts'
import type { Random } from '../base/random.ts'
import type { Pace } from '../core/transfer/outgoing.ts'
import type { Security } from '../keys/invite.ts'
import type { LanConnection, LanParts } from '../lan/sockets.ts'
import type { TransportFactory } from '../transport/transport.ts'
import type { LoadedPeer, Logger } from './api.ts'

/** The environment of a node. */
export interface World {
  readonly clock: Clock
  readonly random: Random
  readonly transport: TransportFactory
  /**
   * The addresses of a node that listens on `bound`. Only needed when that means all interfaces. Default: the
   * same address.
   */
  readonly addressesOf?:
    | ((bound: string, seeds: readonly string[], withLinkLocal: boolean) => Promise<readonly string[]>)
    | undefined
  /** Searches the local network. The simulator has none. */
  readonly joinLan?: ((parts: LanParts) => Promise<LanConnection>) | undefined
  /**
   * Makes the secret behind the nonces. Default: randomBytes of node:crypto. Only the simulator uses another
   * function.
   */
  readonly entropy?: Entropy | undefined
}

/** Returns unpredictable random bytes. */
export type Entropy = (sizeBytes: number) => Uint8Array

/** The settings of a node, after files, environment and defaults were read. */
export interface NodeSettings {
  readonly name: string
  /** The pattern from which the name came, such as "worker-*". */
  readonly pattern?: string | undefined
  /** The seeds are ports of this machine: one that refuses the connection is no error. */
  readonly isOnOneMachine?: boolean | undefined
  readonly network: string
  /** Whether it searches the local network for other nodes. */
  readonly discover?: boolean | undefined
  /** All members, this node included. */
  readonly peers: readonly LoadedPeer[]
  /** Endpoints that may lead to any member. */
  readonly seeds?: readonly string[] | undefined
  /** Where peers dial this node. Default: its address in the peers file, else the one that it bound. */
  readonly advertise?: readonly string[] | undefined
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** How long a dead member is still expected back, in milliseconds. Default: DEFAULT_FORGET_MS. */
  readonly forgetMs?: number | undefined
  /** The endpoint to listen on. */
  readonly bind: string
  readonly tickMs: number
  readonly statusEveryMs: number
  /** The largest body that it sends and receives, in bytes. */
  readonly maxBodyBytes: number
  /** The most data that waits for one peer, in bytes. Default: DEFAULT_PEER_BYTES. */
  readonly maxPeerBytes?: number | undefined
  /** How large bodies are split into chunks. Only the simulator changes this. */
  readonly pace?: Pace | undefined
  /** Whether other machines can reach it although it is not secure. Then each start logs a warning. */
  readonly isOpen?: boolean | undefined
  /** What its invitation gives, in secure mode. */
  readonly security?: Security | undefined
  /** The peers file, if there is one. */
  readonly peersPath?: string | undefined
  /** Whether changes of the peers file are applied while the node runs. Default: true. */
  readonly watch?: boolean | undefined
  /** The level for `log: true` and `log: console`: 0 logs errors only, 3 logs everything. */
  readonly logLevel?: number | undefined
  readonly log: Logger | undefined
}
