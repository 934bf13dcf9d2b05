/**
 * Tracks which other members are replicas of retained values, and queries them by topic.
 */

import type { BodyValue } from '../../../node/api/messages.ts'
import { CLOSING } from '../../../node/facades/wire.ts'
import { type Host, MEMBER_CHANGES } from '../../../node/host.ts'
import type { RetainedCache } from './cache.ts'
import { type Entry, hashOf, isNewer, nameOf } from './entry.ts'
import { QUERY, Query, QueryReply, RETAINED_KEY, RetainedMetadata, unpacked } from './messages.ts'
import { matcher } from './table.ts'

/** Kept short, because all later publishes of this node wait behind a query. */
const QUERY_TIMEOUT_MS = 1500
/** After a member times out, lookups do not wait for its reply for this long. */
const COOLDOWN_MS = 5000

/** A reachable member, which may or may not be a replica. */
export interface Reachable {
  readonly name: string
  readonly incarnation: number | undefined
  /** Identifies the process, in the format of `nameOf`. */
  readonly id: string
  readonly isHolder: boolean
  readonly isClosing: boolean
  keeps(topic: string): boolean
  saves(topic: string): boolean
}

/** Result of a lookup for one topic. */
export interface Found {
  /** The newest entry received. Members omit an entry that this node already has. */
  entry?: Entry
  /** Members that hold the value as their own (`isOwn`), or are about to write the topic. */
  readonly owners: Set<string>
}

export class ReplicaPeers {
  readonly #host: Host<'members' | 'calls'>
  readonly #cache: RetainedCache
  /** Members known to be writers from their queries, possibly before their metadata says so. */
  readonly #writers = new Set<string>()
  readonly #cooldownUntil = new Map<string, number>()
  #reachable: readonly Reachable[] | undefined
  #staying: readonly Reachable[] | undefined
  #states: ReadonlyMap<string, string> | undefined

  constructor(host: Host<'members' | 'calls'>, cache: RetainedCache) {
    this.#host = host
    this.#cache = cache
    for (const kind of MEMBER_CHANGES) host.on(kind, () => this.#invalidate())
    host.on('member:forgotten', ({ member }) => {
      this.#writers.delete(member)
      this.#cooldownUntil.delete(member)
    })
  }

  get reachable(): readonly Reachable[] {
    this.#reachable ??= this.#host.peers().flatMap(({ name, incarnation, state, hung, link, announced }) => {
      if (link !== 'open' || hung || (state !== 'alive' && state !== 'suspect')) return []
      const metadata = RetainedMetadata.decode(announced[RETAINED_KEY])
      const isHolder = metadata !== undefined || this.#writers.has(name)
      const filters = { keeps: matcher(metadata?.keeps ?? []), saves: matcher(metadata?.saves ?? []) }
      return {
        name,
        incarnation,
        id: nameOf({ from: name, incarnation: incarnation ?? 0 }),
        isHolder,
        isClosing: announced[CLOSING] === true,
        ...filters,
      }
    })
    return this.#reachable
  }

  get staying(): readonly Reachable[] {
    this.#staying ??= this.reachable.filter(({ isClosing }) => !isClosing)
    return this.#staying
  }

  /** The state of each member, by the `id` of its current process. */
  get states(): ReadonlyMap<string, string> {
    this.#states ??= new Map(
      this.#host
        .peers()
        .map(({ name, incarnation = 0, state }) => [nameOf({ from: name, incarnation }), state]),
    )
    return this.#states
  }

  get all(): readonly Reachable[] {
    return this.reachable.filter(({ isHolder }) => isHolder)
  }

  noteWriter(name: string): void {
    if (this.#writers.has(name)) return
    this.#writers.add(name)
    this.#invalidate()
  }

  call(to: string, verb: string, body: BodyValue, deadline: number): Promise<BodyValue> {
    return this.#host.call(verb, body, { to, deadline, idempotent: true, whenDown: 'fail' })
  }

  /** Queries the members in parallel. Never rejects: a member that does not reply is skipped. */
  async lookUp(
    members: readonly Reachable[],
    topics: readonly string[],
    isWriting: boolean,
  ): Promise<Map<string, Found>> {
    const found = new Map(topics.map((topic): [string, Found] => [topic, { owners: new Set() }]))
    const queries = members.flatMap(({ name }) => {
      const query = this.ask(name, topics, { isWriting, found }).then(
        () => this.#cooldownUntil.delete(name),
        ({ code }) => code === 'TIMEOUT' && this.#cooldownUntil.set(name, this.#host.now + COOLDOWN_MS),
      )
      return (this.#cooldownUntil.get(name) ?? 0) > this.#host.now ? [] : [query]
    })
    await Promise.all(queries)
    return found
  }

  /** Queries one member, and updates the cache with any newer entries. */
  async ask(
    member: string,
    all: readonly string[],
    { isWriting = false, found = new Map<string, Found>() } = {},
  ): Promise<void> {
    const { table } = this.#cache
    for (let rest = all; rest.length > 0; ) {
      const topics = rest.map((topic) => {
        const known = table.get(topic)
        return { topic, hash: known === undefined ? 0 : hashOf(known) }
      })
      const reply = QueryReply.decode(
        await this.call(member, QUERY, Query.encode({ topics, isWriting }), QUERY_TIMEOUT_MS),
      )
      if (reply === undefined || reply.answered === 0) return
      for (const topic of reply.owned) found.get(topic)?.owners.add(member)
      for (const each of reply.entries) {
        const entry = unpacked(each, this.#host.now)
        const best = found.get(entry.topic)
        if (best !== undefined && isNewer(entry, best.entry)) best.entry = entry
        this.#cache.learn(entry, 'holder')
      }
      rest = rest.slice(reply.answered)
    }
  }

  #invalidate(): void {
    this.#reachable = this.#staying = this.#states = undefined
  }
}
