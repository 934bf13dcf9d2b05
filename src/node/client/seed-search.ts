/**
 * Probes the seeds for one that answers while the seed link has no usable node (H8 in ../README.md). The
 * link's own redialing is not enough. It stays connected to a node whose event loop is blocked, and it backs
 * off after each failed address, so a round over 32 ports would outlast a call's deadline.
 *
 * Probes use a second connection, which opens no session. The link therefore stays connected to a blocked
 * node if no other seed answers.
 */

import { TimerTask } from '../../base/deadlines.ts'
import { splitKey } from '../../base/keys.ts'
import type { CoreEvent } from '../../core/core.ts'
import type { Listed } from '../../core/membership/membership.ts'
import type { Peer } from '../../core/peers/peer.ts'
import type { CoreDriver } from '../runtime/driver.ts'
import type { HelloProbe } from '../runtime/hello-probes.ts'

/** Delay before each round. The link usually opens unaided during the first delay. */
const ROUND_PAUSE_MS = 1000
/** Time for one seed to answer. Doubles with each round, so that high-latency seeds are found too. */
const PROBE_TIMEOUT_MS = { least: 1000, most: 4000 }

export class SeedSearch {
  readonly #driver: CoreDriver
  readonly #target: Listed
  readonly #isCoolingDown: () => boolean
  readonly #timer = new TimerTask(() => this.#step())
  /** The peer that dials the seeds. Set while the search runs. */
  #peer: Peer | undefined
  /** Seeds not yet probed in this round. */
  #remainingSeeds: string[] = []
  #timeoutMs = PROBE_TIMEOUT_MS.least
  #probe: HelloProbe | undefined
  /** The seed that just answered a probe. Set while the link tries to connect to it. */
  #candidate: { readonly seed: string; readonly name: string } | undefined
  /** Name of the node that refused the link during this search, by seed. */
  readonly #refusedBy = new Map<string, string>()

  constructor(driver: CoreDriver, target: Listed, isResting: () => boolean) {
    this.#isCoolingDown = isResting
    this.#driver = driver
    this.#target = target
  }

  /** Starts or stops the search as needed. Must be called at startup and for every core event. */
  check(event?: CoreEvent): void {
    if (this.#target.addresses.length < 2) return
    const peer = this.#driver.core.peers.get(this.#target.name)
    if (this.#peer !== undefined && (this.#peer !== peer || peer.link.state === 'open')) {
      this.#peer = undefined
      this.#scheduleStep(Number.POSITIVE_INFINITY)
    }
    if (this.#peer === undefined && peer !== undefined && isLost(peer)) {
      this.#peer = peer
      this.#timeoutMs = PROBE_TIMEOUT_MS.least
      this.#refusedBy.clear()
      this.#beginRound()
    }
    // A probe's answer has no network name, so only the link's handshake detects a wrong network.
    if (this.#candidate !== undefined && event?.kind === 'link-refused' && event.link === peer?.link) {
      this.#refusedBy.set(this.#candidate.seed, this.#candidate.name)
      this.#scheduleStep(0)
    }
  }

  #beginRound(): void {
    this.#remainingSeeds = [...this.#target.addresses]
    this.#scheduleStep(ROUND_PAUSE_MS)
  }

  /** Ends the current probe and schedules the next step. */
  #scheduleStep(ms: number): void {
    this.#probe?.end()
    this.#probe = undefined
    this.#candidate = undefined
    this.#driver.schedule(this.#timer, this.#driver.now + ms)
  }

  #step(): void {
    const peer = this.#peer
    // Failover removes the peer without emitting an event.
    if (peer === undefined || !this.#driver.core.peerAt(peer.connection)) this.check()
    else if (this.#isCoolingDown()) this.#beginRound()
    // If a node of the client's own mesh refuses it, the other seeds would too, so skip the round.
    else if (this.#remainingSeeds.length === 0 || peer.liveness.refusesUs) {
      this.#timeoutMs = Math.min(this.#timeoutMs * 2, PROBE_TIMEOUT_MS.most)
      this.#beginRound()
    } else this.#probeSeed(peer, this.#remainingSeeds.shift() as string)
  }

  #probeSeed(peer: Peer, seed: string): void {
    if (this.#isAt(peer, seed)) {
      this.#scheduleStep(0)
      return
    }
    this.#scheduleStep(this.#timeoutMs)
    this.#probe = this.#driver.greet(seed, {
      failed: () => this.#scheduleStep(0),
      answered: (name) => this.#onAnswer(peer, seed, name),
    })
  }

  #onAnswer(peer: Peer, seed: string, name: string): void {
    const { link } = peer
    // Each redial leaves a stale HELLO at a blocked node, which could later displace the live session.
    const isFutile = link.state === 'greeting' && this.#refusedBy.get(seed) === name
    const isWanted = !isFutile && (link.expects === '' || link.expects === name)
    if (!isWanted || !this.#driver.core.peerAt(link.connection) || this.#isAt(peer, seed)) {
      this.#scheduleStep(0)
      return
    }
    // A handshake takes longer than a probe, and the next seed's answer must not interrupt it.
    this.#scheduleStep(2 * this.#timeoutMs)
    this.#candidate = { seed, name }
    // List the current seed second, so that the link returns to it if the new node refuses.
    const others = this.#target.addresses.filter((each) => each !== seed)
    const current = others.filter((each) => this.#isAt(peer, each))
    this.#driver.redial(link, [...new Set([seed, ...current, ...others])])
  }

  /** True if the link has a connection to this seed. */
  #isAt({ link }: Peer, seed: string): boolean {
    return (
      link.state !== 'down' && splitKey(seed).endpoint === this.#driver.transport.describe(link.connection)
    )
  }
}

/** A broken link alone does not count, because the same node can still answer the requests it received. */
function isLost({ link, liveness }: Peer): boolean {
  if (link.state === 'open') return false
  if (link.trust === 'void') return true
  return link.openedAt === 0 || liveness.isHung || liveness.state === 'dead' || liveness.state === 'left'
}
