/**
 * Formats numbers and names for the dashboard. The server also uses it for findings.
 */

import type { Group } from './mesh.ts'

const UNITS = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1000, 's'],
] as const

export function rate(value: number): string {
  if (value > 0 && value < 0.1) return '<0.1'
  return (value < 10 ? Math.round(value * 10) / 10 : Math.round(value)).toLocaleString('en')
}

/** Formats a count, with a "+" if it was capped. */
export function counted(count: number, isCapped = false): string {
  return `${count.toLocaleString('en')}${isCapped ? '+' : ''}`
}

export function percent(fraction: number): string {
  return `${rate(100 * fraction)}%`
}

export function duration(ms: number | undefined): string {
  if (ms === undefined) return '–'
  if (ms < 1) return '<1 ms'
  const [size, unit] = UNITS.find(([least]) => ms >= least) ?? [1, 'ms']
  return `${rate(ms / size)} ${unit}`
}

/** Returns a name's group: the prefix before its first segment with a digit, as in `worker-*`. */
export function groupOf(name: string): string {
  const stem = /^(.*?[-_.])[^-_.]*\d/.exec(name) ?? /^(\D+)\d/.exec(name)
  return stem === null ? name : `${stem[1]}*`
}

let collator: Intl.Collator | undefined

export function byName(one: string, other: string): number {
  // Created lazily, so that it does not slow the startup of every command.
  collator ??= new Intl.Collator('en', { numeric: true })
  return collator.compare(one, other)
}

export function byGroup(one: Group, other: Group): number {
  return byName(one.name, other.name) || byName(one.filter, other.filter)
}

export function list(names: readonly string[], most = 3): string {
  return names.slice(0, most).join(', ') + (names.length > most ? ` and ${names.length - most} more` : '')
}

/** Like `list`, but collapses more than three names into groups, such as "worker-* (24)". */
export function groupedList(names: readonly string[]): string {
  if (names.length <= 3) return list([...names].sort(byName))
  const groups = [...new Set(names.map(groupOf))].sort(byName).map((group) => {
    const within = names.filter((name) => groupOf(name) === group)
    return within.length === 1 ? String(within[0]) : `${group} (${within.length})`
  })
  return list(groups)
}

export const REPLACED = 'another node answers at its address'
