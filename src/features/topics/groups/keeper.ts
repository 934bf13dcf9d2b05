/**
 * Implements `keepFor` with a group. With a filter, the node keeps that one group. Without one, it watches
 * the members' metadata and keeps every group of that name that has had a worker (G15).
 */

import { cannot, closedError } from '../../../node/facades/checks.ts'
import { covers } from '../../../node/facades/wire.ts'
import type { Host } from '../../../node/host.ts'
import type { KeepOptions, Tenant } from '../api.ts'
import type { GroupDriver } from './driver.ts'
import type { Listing } from './messages.ts'
import { checkGroup, validateGroupName } from './options.ts'
import { groupIdOf, hasHadWorker, keyOf, type Participant } from './participants.ts'

const MAX_NAMES = 256
/** Maximum number of groups kept per name. */
const MAX_FOLLOWED = 100
const CHECK_MS = 1000
/** Other nodes create the followed groups, so they are not charged to this node's program. */
const KEEPER_TENANT: Tenant = { name: 'its keeper' }

type GroupId = Pick<Listing, 'name' | 'filter'>

export interface KeeperDeps {
  readonly host: Host<'shutdown'>
  /** Returns the participants of every group in the mesh, by group key. */
  participants(): ReadonlyMap<string, readonly Participant[]>
  get(id: GroupId): GroupDriver | undefined
  join(action: string, id: GroupId, tenant?: Tenant): GroupDriver
  /** Rereads the members' metadata, calls `follow`, and steps every group. */
  check(): void
}

export class GroupKeeper {
  readonly #deps: KeeperDeps
  /** Number of followed groups, by name. */
  readonly #followed = new Map<string, number>()
  /** Keys of the groups that could not be kept and were warned about. The value is true if a retry is due. */
  readonly #refused = new Map<string, boolean>()
  /** Groups kept by explicit filter that have had neither a worker nor a warning yet. */
  readonly #unused = new Map<string, GroupId>()
  #isChecking = false

  constructor(deps: KeeperDeps) {
    this.#deps = deps
  }

  keepOne(filter: string, options: KeepOptions): void {
    const action = `keep messages for "${String(filter)}"`
    const id = { name: options.group as string, filter }
    checkGroup(action, filter, id.name)
    checkOnlyGroup(action, options)
    this.#deps.join(action, id).roster.keeps = true
    this.#unused.set(keyOf(id), id)
    this.#begin()
  }

  keepAll(options: KeepOptions, surplus: unknown): void {
    const { host } = this.#deps
    const name = options.group as string
    if (name === undefined || surplus !== undefined)
      throw cannot('keep messages', "give a filter first, or only a group, as in keepFor({ group: 'mail' })")
    const action = `keep the groups named "${String(name)}"`
    const problem = validateGroupName(name)
    if (problem !== undefined) throw cannot(action, problem)
    checkOnlyGroup(action, options)
    if (host.isClosing) throw closedError(action, host.name)
    if (this.#followed.has(name)) return
    if (this.#followed.size >= MAX_NAMES)
      throw cannot(action, `"${host.name}" keeps the groups of ${MAX_NAMES} names; use another node`)
    this.#followed.set(name, 0)
    this.#begin()
  }

  /** Starts keeping new groups with a followed name. Returns true if any was added. */
  follow(): boolean {
    if (this.#followed.size === 0 || this.#deps.host.isClosing) return false
    let hasGrown = false
    for (const [key, participants] of this.#deps.participants()) {
      const id = groupIdOf(key)
      const isWanted = this.#followed.has(id.name) && !this.#keeps(id) && hasHadWorker(participants)
      if (isWanted && this.#refused.get(key) !== false && this.#follow(id)) hasGrown = true
    }
    return hasGrown
  }

  #follow(id: GroupId): boolean {
    const { host, join } = this.#deps
    const action = `keep the backlog of the group "${id.name}" with "${id.filter}"`
    const count = this.#followed.get(id.name) ?? 0
    try {
      if (count >= MAX_FOLLOWED) {
        const remedy = `use fewer, with wildcards, or call keepFor(filter, { group }) for the rest`
        throw cannot(action, `"${host.name}" follows ${MAX_FOLLOWED} groups of that name; ${remedy}`)
      }
      Object.assign(join(action, id, KEEPER_TENANT).roster, { keeps: true, hasHadWorker: true })
    } catch (error) {
      if (!this.#refused.has(keyOf(id))) host.lost(`not kept ${id.name}`, (error as Error).message)
      this.#refused.set(keyOf(id), false)
      return false
    }
    this.#followed.set(id.name, count + 1)
    this.#refused.delete(keyOf(id))
    return true
  }

  #keeps(id: GroupId): boolean {
    return this.#deps.get(id)?.roster.keeps === true
  }

  #begin(): void {
    if (!this.#isChecking) this.#deps.host.every(CHECK_MS, () => this.#check())
    this.#isChecking = true
    // Check synchronously, so that the keeper subscribes before the program can publish.
    this.#deps.check()
  }

  #check(): void {
    const { host, participants, get, check } = this.#deps
    if (host.isClosing) return
    for (const [key, id] of this.#unused)
      if (get(id)?.roster.hasHadWorker === true || this.#warnOfFilter(id)) this.#unused.delete(key)
    for (const key of this.#refused.keys())
      if (participants().has(key) && !this.#keeps(groupIdOf(key))) this.#refused.set(key, true)
      else this.#refused.delete(key)
    if (this.#refused.size > 0) check()
  }

  /** Warns, and returns true, if workers use this group name with a wider or narrower filter. */
  #warnOfFilter({ name, filter }: GroupId): boolean {
    for (const [key, participants] of this.#deps.participants()) {
      if (!key.startsWith(`${name} `) || !hasHadWorker(participants)) continue
      const other = groupIdOf(key)
      if (this.#keeps(other) || !(covers(filter, other.filter) || covers(other.filter, filter))) continue
      const text =
        `the keeper of the group "${name}" with "${filter}" keeps nothing for the workers with ` +
        `"${other.filter}", because each filter is a group of its own`
      const remedy = `give it their filter, or use keepFor({ group: '${name}' }) (--keep-group ${name})`
      this.#deps.host.lost(`keeper's filter ${name}`, `${text}; ${remedy}`)
      return true
    }
    return false
  }
}

function checkOnlyGroup(action: string, { keep, persist }: KeepOptions): void {
  if (keep !== undefined || persist === true)
    throw cannot(action, 'a group has no "keep" or "persist"; call keepFor() once more for those')
}
