/**
 * Enforces a client's scopes (J2): the topics, keys, groups and jobs that it may use. Each feature declares
 * the permissions that a request needs, and this file checks them. A request that declares none is refused. A
 * kind of scope that is not in KINDS is ignored, so it permits nothing.
 */

import { validateGroupName } from '../../base/ids.ts'
import { printable, shellWord } from '../../base/text.ts'
import { isWellFormed } from '../wire/body-check.ts'
import {
  GROUP_VERB,
  JOBS_PREFIX,
  RESERVED_PREFIX,
  type Scopes,
  VERB_OF_WORD,
} from '../wire/built-in-verbs.ts'
import { covers, validateFilter } from '../wire/filters.ts'
import { compileAllowList } from './allow.ts'

/** A permission that a request requires. */
export type Need =
  /** A topic, filter, key, prefix or lock name, as sent by the client and not yet validated. */
  | { readonly kind: keyof Scopes; readonly name: unknown }
  /** `some`: any scope of this kind is enough. `all`: requires the kind's word in `allow`. */
  | { readonly kind: keyof Scopes; readonly extent: 'some' | 'all' }

interface Kind {
  /** The entry in `allow` that grants unrestricted access of this kind. */
  readonly word: string
  /** The kinds of scope that satisfy a need of this kind. */
  readonly metBy: readonly (keyof Scopes)[]
  fault(name: unknown): string | undefined
  covers(scope: string, name: string): boolean
}

const PREFIXES = { fault: validatePrefix, covers: (scope: string, name: string) => name.startsWith(scope) }
const KINDS: Readonly<Record<keyof Scopes, Kind>> = {
  publish: { word: 'publish', metBy: ['publish'], fault: validateFilter, covers },
  subscribe: { word: 'subscribe', metBy: ['subscribe'], fault: validateFilter, covers },
  read: { word: 'store.read', metBy: ['read', 'write'], ...PREFIXES },
  write: { word: 'store.write', metBy: ['write'], ...PREFIXES },
  // Uses the full verb as its word, because old invitations may allow a user verb named "group".
  group: {
    word: GROUP_VERB,
    metBy: ['group'],
    fault: validateGroupName,
    covers: (scope, name) => scope === name,
  },
  // A job runs with the privileges of a member, so only "*" permits all jobs.
  jobs: { word: '*', metBy: ['jobs'], fault: validateVerb, covers: (scope, name) => scope === name },
}
const KIND_NAMES = Object.keys(KINDS) as (keyof Scopes)[]
/** Maximum scopes per certificate, because every request of the client is checked against them. */
const MAX_SCOPES = 32
/** Names in a refusal are truncated to this length, because its text is limited to 1 KiB. */
const MAX_SHOWN_LENGTH = 120

interface Client {
  readonly from: string
  readonly scopes: Scopes | undefined
  allows(verb: string): boolean
}

/** Returns why the client may not make a request with these needs, or undefined if it may. */
export function scopeRefusal(client: Client, needs: readonly Need[]): string | undefined {
  const missing = needs.find((need) => !isMet(client, need))
  if (missing === undefined && needs.length > 0) return undefined
  const remedy = missing ? remedyFor(missing) : 'no scope permits this request'
  return `"${client.from}" has no scope for it; ${remedy}`
}

/** True for a write under the jobs prefix, which only "*" in `allow` permits (W19). */
export function writesJobs(need: Need): boolean {
  return need.kind === 'write' && 'name' in need && String(need.name).startsWith(JOBS_PREFIX)
}

function isMet(client: Client, need: Need): boolean {
  if (writesJobs(need)) return client.allows('*')
  const { word, metBy, fault: validate, covers } = KINDS[need.kind]
  if (client.allows(VERB_OF_WORD[word] ?? word)) return true
  if ('name' in need ? validate(need.name) !== undefined : need.extent === 'all') return false
  const fits = (scope: string): boolean => !('name' in need) || covers(scope, need.name as string)
  return metBy.some((kind) => client.scopes?.[kind]?.some(fits))
}

function remedyFor(need: Need): string {
  const { word, fault: validate } = KINDS[need.kind]
  const [again, flag] = ['to permit it, invite it again with', `--${need.kind}`]
  if (writesJobs(need)) return `the keys below "${JOBS_PREFIX}" hold jobs; ${again} "*" in --allow`
  if (!('name' in need))
    return need.extent === 'some' ? `${again} ${flag}` : `${again} "${word}" in --allow, in place of ${flag}`
  const why = validate(need.name)
  if (why !== undefined) return `the name is not valid: ${printable(why.slice(0, MAX_SHOWN_LENGTH))}`
  const name = need.name as string
  const shown = name.length > MAX_SHOWN_LENGTH ? `${name.slice(0, MAX_SHOWN_LENGTH)}...` : name
  return `${again} ${flag} ${shellWord(shown)}`
}

/** Copies the scopes from `options`; undefined if there are none. An empty list counts as a scope. */
export function scopesIn(options: Scopes): Scopes | undefined {
  const given = KIND_NAMES.filter((kind) => options[kind] !== undefined)
  if (given.length === 0) return undefined
  const copy = (list: unknown): unknown => (Array.isArray(list) ? [...list] : list)
  return Object.fromEntries(given.map((kind) => [kind, copy(options[kind])]))
}

/** Returns why these scopes are invalid, if they are. `allow` is undefined only for a member. */
export function validateScopes(scopes: Scopes, allow: readonly string[] | undefined): string | undefined {
  if (allow === undefined) return 'scopes are for clients (--client): members trust each other'
  for (const kind of KIND_NAMES) {
    const { word, fault: validate } = KINDS[kind]
    const { [kind]: list = [] } = scopes
    if (!Array.isArray(list)) return `"${kind}" must be a list of strings`
    for (const scope of list) {
      const why = validate(scope) ?? validateWildcard(kind, scope)
      if (why !== undefined) return `--${kind} ${shellWord(String(scope))} is not valid: ${why}`
    }
    const wide = allow.find((each) => compileAllowList([each])(VERB_OF_WORD[word] ?? word))
    if (wide !== undefined && list.length > 0)
      return `"${wide}" in --allow permits all that --${kind} would limit; leave out one of them`
  }
  const count = Object.values(scopes).flat().length
  return count > MAX_SCOPES
    ? `it has ${count} scopes, and the limit is ${MAX_SCOPES}; use wider ones`
    : undefined
}

/** Rejects unsupported wildcards, which would be taken literally and not permit what was intended. */
function validateWildcard(kind: keyof Scopes, scope: string): string | undefined {
  if (kind === 'jobs') return scope.endsWith('*') ? 'it has no wildcard; name each verb' : undefined
  if (kind === 'read' || kind === 'write')
    return /[*#]$/.test(scope) ? 'a prefix has no wildcard; leave out its last character' : undefined
  return /(^|[./])[*>]$/.test(scope) ? 'levels end with "/", and the wildcards are "+" and "#"' : undefined
}

function validateVerb(verb: unknown): string | undefined {
  if (typeof verb !== 'string' || verb === '' || !isWellFormed(verb)) return 'it is not a verb'
  return verb.startsWith(RESERVED_PREFIX)
    ? `verbs that begin with "${RESERVED_PREFIX}" are reserved`
    : undefined
}

/** Rejects an empty prefix, among others, because an unset shell variable expands to one. */
function validatePrefix(prefix: unknown): string | undefined {
  if (typeof prefix !== 'string') return `it is ${typeof prefix}, not a string`
  if (prefix === '') return 'it is empty; for all keys, use "store.read" or "store.write" in --allow'
  return isWellFormed(prefix) ? undefined : 'it has a lone surrogate (half a character)'
}
