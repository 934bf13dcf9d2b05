/**
 * Helpers for validating parsed configuration: the error callback type, the known field names, and the checks
 * shared by all sections of the peers file. peers-file.ts interprets the sections.
 */

import { found } from '../base/found.ts'
import { misspelt } from '../base/spelling.ts'
import { foldName } from '../base/text.ts'
import { isName, NAME_RULE } from '../core/wire/names.ts'

export type Fields = Readonly<Record<string, unknown>>
export type Report = (path: string, message: string) => void

/** The known fields, for hints and for the test that compares them with the JSON Schema. */
export const TOP_FIELDS = ['info', 'replicas', 'peers', 'seeds', 'network', 'tick', 'log_level'] as const
export const INFO_FIELDS = ['network'] as const
export const PEER_FIELDS = ['name', 'pid', 'address', 'host', 'ipaddr', 'ip_address', 'port'] as const

const FIELDS: readonly string[] = [...TOP_FIELDS, ...PEER_FIELDS]

/** Reports unknown fields that look like a misspelling of an absent field in `candidates`. */
export function reportMisspelt(
  fields: Fields,
  candidates: readonly string[],
  prefix: string,
  report: Report,
): void {
  const absent = candidates.filter((name) => fields[name] === undefined)
  for (const field of Object.keys(fields)) {
    const isKnown = candidates.includes(field) || FIELDS.includes(field)
    const suggestion = isKnown ? undefined : misspelt(field, absent)
    if (suggestion !== undefined) report(`${prefix}${field}`, `unknown field; did you mean "${suggestion}"?`)
  }
}

/** Reads a node or network name. Returns undefined if it is absent or invalid. */
export function readOneName(value: unknown, path: string, report: Report): string | undefined {
  if (value === undefined) return undefined
  if (typeof value === 'string' && isName(foldName(value))) return foldName(value)
  report(path, `expected ${NAME_RULE}, ${found(value)}`)
  return undefined
}

/**
 * Records that `owner` uses the value `what`, which must be unique. Reports an error and returns false if
 * another entry already uses it.
 */
export function claim(
  owners: Map<string, string>,
  what: string,
  owner: string,
  path: string,
  report: Report,
): boolean {
  const first = owners.get(what)
  if (first === undefined) owners.set(what, owner)
  else report(path, `expected a unique value, found ${JSON.stringify(what)}, which ${first} has already`)
  return first === undefined
}

/** Reads a list of at most `limit` entries. Returns undefined if it is absent or invalid. */
export function readList(
  value: unknown,
  path: string,
  limit: number,
  report: Report,
): readonly unknown[] | undefined {
  if (value === undefined) return undefined
  if (!Array.isArray(value)) report(path, `expected a list, ${found(value)}`)
  else if (value.length > limit) report(path, `expected at most ${limit} entries, found ${value.length}`)
  else return value
  return undefined
}
