/**
 * Topics and filters use MQTT syntax: levels separated by `/`. In a filter, `+` matches one level, and a
 * final `#` matches zero or more levels. Topics that begin with `$` are reserved.
 *
 * `FilterIndex` finds the owners of the filters that match a topic. It is a radix tree over levels, so lookup
 * time does not depend on the number of filters, and a filter of any length adds at most two branches.
 */

import type { TopicMap } from './topic-map.ts'

export { covers, MAX_TOPIC_LENGTH, validateFilter, validateTopic } from '../../../node/facades/wire.ts'

/** Maximum number of topics with cached match results. The cache is cleared when the filters change. */
const MAX_CACHED = 10_000
/** Maximum total number of owners in all cached match results. */
const MAX_CACHED_OWNERS = 1_000_000

/** Returns a warning for a filter with NATS, Moleculer or cote wildcards: valid, but rarely intended. */
export function foreignWildcardIn(filter: string): string | undefined {
  const [wildcard] = /(?<=^|[./])(?:\*\*?(?=$|[./])|>$)/.exec(filter) ?? []
  if (wildcard === undefined) return undefined
  const remedy = 'separate levels with /, and use + for one level or # for the rest'
  return `The filter ${JSON.stringify(filter)} takes "${wildcard}" as text, not as a wildcard; ${remedy}`
}

/** A tree node: the levels between two forks. Each but the root has an owner or at least two children. */
interface Branch<T> {
  /** Any filter that passes through this branch. The levels are read from it, which avoids a copy. */
  readonly path: string
  /** The index in `path` of the first level after this branch. */
  readonly end: number
  /** Child branches, by their first level. */
  below: Map<string, Branch<T>> | undefined
  /** Owners of the filter that ends at this branch. */
  here: Set<T> | undefined
}

/** Maps filters to owners, whose names must be unique. Equal match results share one array. */
export class FilterIndex<T extends { readonly name: string }> {
  readonly #root: Branch<T> = { path: '', end: 0, below: undefined, here: undefined }
  readonly #cache = new Map<string, readonly T[]>()
  readonly #lists = new Map<string, readonly T[]>()
  #cachedOwners = 0

  add(filter: string, owner: T): void {
    let branch = this.#root
    while (branch.end <= filter.length) branch = grow(branch, filter)
    branch.here ??= new Set()
    branch.here.add(owner)
    this.forget()
  }

  delete(filter: string, owner: T): void {
    remove(this.#root, filter, owner)
    this.forget()
  }

  /** Returns the owners of all filters that match the topic, without duplicates. */
  match(given: string): readonly T[] {
    const { below } = this.#root
    // With no filter, or only "#", all topics have the same result. One key avoids thrashing the cache.
    const topic = below === undefined || (below.size === 1 && below.has('#')) ? '' : given
    const known = this.#cache.get(topic)
    if (known !== undefined) return known
    const found = new Set<T>()
    collect(this.#root, topic.split('/'), 0, found)
    // Terminate each name instead of joining, so that an empty name differs from an empty result.
    const key = Array.from(found, ({ name }) => `${name} `).join('')
    const listed = this.#lists.get(key)
    const list = listed ?? [...found]
    if (this.#cache.size >= MAX_CACHED || this.#cachedOwners >= MAX_CACHED_OWNERS) this.forget()
    if (listed === undefined) this.#cachedOwners += list.length
    this.#lists.set(key, list)
    this.#cache.set(topic, list)
    return list
  }

  /** Clears the cache. Callers use this after matching topics that will not recur. */
  forget(): void {
    this.#cache.clear()
    this.#lists.clear()
    this.#cachedOwners = 0
  }
}

/** Returns the level that begins at index `start`. */
function levelAt(filter: string, start: number): string {
  const end = filter.indexOf('/', start)
  return filter.slice(start, end < 0 ? filter.length : end)
}

function hasLevelAt(filter: string, start: number, level: string): boolean {
  const end = start + level.length
  return (end === filter.length || filter[end] === '/') && filter.startsWith(level, start)
}

/** Returns the next branch on the filter's path. Creates it, or splits one where the filter diverges. */
function grow<T>(parent: Branch<T>, filter: string): Branch<T> {
  const first = levelAt(filter, parent.end)
  parent.below ??= new Map()
  const known = parent.below.get(first)
  let end = known === undefined ? filter.length + 1 : parent.end
  while (known !== undefined && end < known.end) {
    const level = levelAt(known.path, end)
    if (!hasLevelAt(filter, end, level)) break
    end += level.length + 1
  }
  if (end === known?.end) return known
  const below = known && new Map([[levelAt(known.path, end), known]])
  const branch = { path: filter, end, below, here: undefined }
  parent.below.set(first, branch)
  return branch
}

/** Adds the matching owners at and below `branch`, which has matched the first `depth` topic levels. */
function collect<T>(branch: Branch<T>, levels: readonly string[], depth: number, found: Set<T>): void {
  const { below, end } = branch
  addOwners(below?.get('#'), found)
  const level = levels[depth]
  if (level === undefined) addOwners(branch, found)
  else if (below !== undefined)
    for (const name of [level, '+']) {
      const next = below.get(name)
      if (next === undefined) continue
      const reached = follow(next, end + name.length + 1, levels, depth + 1)
      if (reached === 'all') addOwners(next, found)
      else if (reached !== 'none') collect(next, levels, reached, found)
    }
}

/** Matches a branch from index `start` against the levels from `depth`. Returns the depth at its end. */
function follow<T>(
  { path, end }: Branch<T>,
  start: number,
  levels: readonly string[],
  depth: number,
): number | 'all' | 'none' {
  let reached = depth
  for (let at = start; at < end; reached += 1) {
    const level = levels[reached]
    if (level !== undefined && hasLevelAt(path, at, level)) at += level.length + 1
    else if (level !== undefined && hasLevelAt(path, at, '+')) at += 2
    else return hasLevelAt(path, at, '#') ? 'all' : 'none'
  }
  return reached
}

function addOwners<T>(branch: Branch<T> | undefined, found: Set<T>): void {
  if (branch?.here !== undefined) for (const owner of branch.here) found.add(owner)
}

/** Removes the owner, and prunes the branches that are left with no owner and fewer than two children. */
function remove<T>(branch: Branch<T>, filter: string, owner: T): void {
  if (branch.end > filter.length) {
    if (filter !== branch.path.slice(0, branch.end - 1)) return
    branch.here?.delete(owner)
    if (branch.here?.size === 0) branch.here = undefined
    return
  }
  const { below } = branch
  const first = levelAt(filter, branch.end)
  const next = below?.get(first)
  if (below === undefined || next === undefined) return
  remove(next, filter, owner)
  if (next.here !== undefined || (next.below?.size ?? 0) > 1) return
  const [only] = next.below?.values() ?? []
  if (only === undefined) below.delete(first)
  else below.set(first, only)
  if (below.size === 0) branch.below = undefined
}

/** Returns the values of the topics that match one of the filters. */
export function matching<T>(byTopic: TopicMap<T>, filters: Iterable<string>): Set<T> {
  return matcherOf(filters)(byTopic)
}

/** Like `matching`, but compiles the filters once for use on several maps. */
export function matcherOf(filters: Iterable<string>): <T>(byTopic: TopicMap<T>) => Set<T> {
  const exact = new Set<string>()
  const wild: string[] = []
  for (const filter of filters) {
    if (/[+#]/.test(filter)) wild.push(filter)
    else exact.add(filter)
  }
  const tree = new FilterIndex<{ readonly name: string }>()
  for (const filter of wild) tree.add(filter, { name: '' })
  const start = wild.length === 1 ? (wild[0] as string).replace(/\/?[+#].*/s, '') : ''
  return <T>(byTopic: TopicMap<T>): Set<T> => {
    const found = new Set<T>()
    for (const topic of exact.size <= byTopic.size ? exact : byTopic.keys())
      if (exact.has(topic) && byTopic.has(topic)) found.add(byTopic.get(topic) as T)
    if (wild.length === 0) return found
    for (const topics of byTopic.candidates(wild) ?? [byTopic.keys()])
      for (const topic of topics)
        if (topic.startsWith(start) && tree.match(topic).length > 0) found.add(byTopic.get(topic) as T)
    return found
  }
}
