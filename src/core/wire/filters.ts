/**
 * Validates and compares topics and filters. This is in the core because certificates contain filters.
 * features/topics/protocol/filters.ts explains the wildcards and matches messages.
 */

import { isWellFormed } from './body-check.ts'

/** Longer topics and filters are refused. */
export const MAX_TOPIC_LENGTH = 1024

/** Returns the reason why `topic` cannot be published to, or undefined if it is valid. */
export function validateTopic(topic: unknown): string | undefined {
  if (typeof topic === 'string' && /[+#]/.test(topic)) return '+ and # are only for filters'
  return validateFilter(topic)
}

/** Returns the reason why `filter` is invalid, or undefined if it is valid. */
export function validateFilter(filter: unknown): string | undefined {
  if (typeof filter !== 'string') return `it is ${typeof filter}, not a string`
  if (filter.length > MAX_TOPIC_LENGTH) return `it has more than ${MAX_TOPIC_LENGTH} characters`
  if (!isWellFormed(filter)) return 'it has a lone surrogate (half a character)'
  if (filter.startsWith('$')) return 'names that begin with $ are reserved'
  if (filter === '') return 'it is empty'
  if (!/[+#]/.test(filter)) return undefined
  const levels = filter.split('/')
  if (levels.slice(0, -1).includes('#')) return '# is only allowed as the last level'
  const mixed = levels.find((level) => level.length > 1 && /[+#]/.test(level))
  return mixed === undefined ? undefined : `+ and # stand for whole levels, unlike in "${mixed}"`
}

/** Whether `wide` matches every topic that `narrow` matches. */
export function covers(wide: string, narrow: string): boolean {
  if (wide === '#') return true
  const allowed = wide.split('/')
  // Every topic has at least one level, so "#" and "+/#" are equivalent.
  const wanted = (narrow === '#' ? '+/#' : narrow).split('/')
  for (const [index, level] of allowed.entries()) {
    if (level === '#') return true
    const other = wanted[index]
    if (other === undefined || other === '#' || (level !== '+' && level !== other)) return false
  }
  return allowed.length === wanted.length
}
