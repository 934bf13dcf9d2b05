/**
 * Tracks whether this node has discovered its mesh, as one state shared by all waiters. README.md in this
 * folder lists the states and the waiters. Each waiter sets its own timeout.
 */

import type { IntroducedPeers } from './introductions.ts'
import type { MemberListSync } from './list-sync.ts'
import type { NodeMetadata } from './metadata.ts'
import type { Seed, SeedDialer } from './seed-dialer.ts'

export type DiscoveryState =
  /** Initial handshakes are in progress, so more members may be known shortly. */
  | 'meeting'
  /** No initial handshake is in progress, but a listed member is missing or the mesh was not found. */
  | 'searching'
  /** The node has reached the listed members and tried those its seeds know, or has none to look for. */
  | 'complete'

export interface DiscoverySettings {
  /** True if the seeds are this machine's default ports, where other programs may listen. */
  readonly isOnOneMachine?: boolean | undefined
  /** Returns false while the node waits for the first responses from the local network. */
  readonly hasLooked?: () => boolean
}

interface DiscoveryDeps {
  readonly known: {
    readonly self: Pick<NodeMetadata, 'name' | 'unsettled'>
    readonly members: ReadonlyMap<string, { readonly name: string; readonly isListed: boolean }>
    readonly isAlone: boolean
  }
  readonly search: SeedDialer
  readonly exchanges: MemberListSync
  readonly introductions: IntroducedPeers
  readonly isMissing: (name: string) => boolean
}

export class DiscoveryStateTracker {
  /** True once a settled member has reported its members. */
  knowsSettledList = false
  readonly #settings: DiscoverySettings
  readonly #deps: DiscoveryDeps
  #knowsList = false
  #hasJoined = false

  constructor(settings: DiscoverySettings, deps: DiscoveryDeps) {
    this.#settings = settings
    this.#deps = deps
  }

  get state(): DiscoveryState {
    const { known, search } = this.#deps
    if (search.isFirstDialOpen || (!known.isAlone && !this.#hasTriedList)) return 'meeting'
    return this.isReady ? 'complete' : 'searching'
  }

  /**
   * The condition for `ready()`. One seed is enough, so it can be true while the state is `meeting`.
   * `complete` needs the outcome of every seed, because the first to answer may be another new node.
   */
  get isReady(): boolean {
    return this.hasFoundMesh && this.missing.length === 0
  }

  /**
   * True once the node has met its mesh, or has found that it is alone. Unlike the state, it stays true while
   * the node meets later members.
   */
  get hasJoined(): boolean {
    this.noteProgress()
    return this.#hasJoined
  }

  /** False while members may exist that this new node has not heard of (M11). */
  get isSettled(): boolean {
    return this.#deps.known.self.unsettled !== true
  }

  /** True once a settled member has reported its members, and each of them was tried. */
  get hasTriedSettledList(): boolean {
    return this.knowsSettledList && this.#deps.introductions.areTried
  }

  /** Called before each input that can move the state backward. */
  noteProgress(): void {
    if (this.#hasJoined || this.state === 'meeting') return
    this.#hasJoined = this.#hasTriedList || (this.#deps.known.members.size === 0 && this.hasFoundMesh)
  }

  /** Ends the joining early. `ready()`, for one, does not wait for a silent seed beside a live one. */
  confirm(): void {
    this.#hasJoined = true
  }

  /** Names of the members in the peers file that are not alive with an open link. */
  get missing(): readonly string[] {
    const { known, isMissing } = this.#deps
    const listed = [...known.members.values()].filter(({ isListed }) => isListed)
    return listed.map(({ name }) => name).filter(isMissing)
  }

  /** True if a member list has arrived and all nodes on it were tried, or if there is no node to find. */
  get hasFoundMesh(): boolean {
    const { known, search } = this.#deps
    if (this.#hasTriedList) return true
    if (!this.hasLooked) return false
    return search.seeds.every(({ source, answeredBy, problem }) => {
      const isGuessed = this.#settings.isOnOneMachine === true || source === 'lan'
      return answeredBy === known.self.name || (isGuessed && problem !== '')
    })
  }

  /** The first configured seed at which no node has answered. Guessed addresses do not count. */
  get silentSeed(): Seed | undefined {
    if (this.#settings.isOnOneMachine === true) return undefined
    return this.#deps.search.seeds.find(
      ({ source, answeredBy }) => source === 'settings' && answeredBy === '',
    )
  }

  /** True if this node is one of its own seeds, and each other seed has failed. It may be the first. */
  get isOnlySeed(): boolean {
    const { known, search } = this.#deps
    const others = search.seeds.filter(({ answeredBy }) => answeredBy !== known.self.name)
    return others.length < search.seeds.length && others.every(({ problem }) => problem !== '')
  }

  /** True if the first search of the local network has ended, or if that search is disabled. */
  get hasLooked(): boolean {
    return this.#settings.hasLooked?.() !== false
  }

  /** Called when a member sends its complete list, or a hash equal to this node's. */
  heardList(sender: NodeMetadata | undefined): void {
    this.#knowsList = true
    this.knowsSettledList ||= sender !== undefined && sender.unsettled !== true
  }

  /**
   * True once a member and the awaited seeds have reported their member lists, and each node in those lists
   * has completed a handshake or failed one dial.
   */
  get #hasTriedList(): boolean {
    const { exchanges, introductions } = this.#deps
    return this.#knowsList && !exchanges.awaitsSeed && introductions.areTried
  }
}
