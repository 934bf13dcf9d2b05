/**
 * Parses a mosquitto ACL file and converts its rules to per-user filters. A users file can only grant access,
 * so rules that it cannot express are omitted, never widened.
 */

import { configError, describeErrors, type ValidationError } from '../../../base/config-error.ts'
import { overlaps, validateFilter } from '../filters.ts'
import { fillsPlaceholder, hasPlaceholder } from './placeholders.ts'

const ACCESSES = ['read', 'write', 'readwrite', 'deny']

export interface Rule {
  readonly line: number
  readonly text: string
  /** True for a "pattern" rule, which applies to all users and may have placeholders. */
  readonly isPattern: boolean
  /** Undefined before the first "user" line. */
  readonly user: string | undefined
  readonly access: string
  readonly filter: string
}

/** Throws CONFIG with all errors. A bad line cannot be skipped: it may be meant as "deny" or "user". */
export function parseAcl(contents: string, title: string): Rule[] {
  const rules: Rule[] = []
  const errors: ValidationError[] = []
  let user: string | undefined
  for (const [index, raw] of contents.split(/\r\n?|\n/).entries()) {
    const text = raw.replace(/^[ \t]+|[ \t]+$/g, '')
    if (text === '' || text.startsWith('#')) continue
    const [word, rest] = firstWordOf(text)
    const [first, second] = firstWordOf(rest)
    const [access, filter] = second === '' ? ['readwrite', first] : [first, second]
    const error = word === 'user' && rest !== '' ? undefined : ruleError(word, access, filter)
    if (error !== undefined) errors.push({ path: `line ${index + 1}`, message: error })
    else if (word === 'user') user = rest
    else rules.push({ line: index + 1, text, isPattern: word === 'pattern', user, access, filter })
  }
  if (errors.length > 0) throw configError(describeErrors(title, errors))
  return rules
}

function firstWordOf(text: string): [string, string] {
  const end = text.indexOf(' ')
  return end < 0 ? [text, ''] : [text.slice(0, end), text.slice(end).replace(/^[ \t]+/, '')]
}

function ruleError(word: string, access: string, filter: string): string | undefined {
  if (word !== 'topic' && word !== 'pattern')
    return 'expected "user NAME", "topic [ACCESS] FILTER" or "pattern [ACCESS] FILTER", with spaces between'
  if (!ACCESSES.includes(access)) return `expected one of ${ACCESSES.join(', ')} before the filter`
  if (filter.includes('\t')) return 'it has a tab; write spaces between the words'
  const error = validateFilter(filter.replace(/^\$/, '_'))
  return error && `no filter: ${error}`
}

/** Returns why this rule cannot be imported for any user, or undefined if it can. */
export function whyUnfit(rule: Rule, names: ReadonlySet<string>): string | undefined {
  const { isPattern, user, access, filter } = rule
  if (!isPattern && user === undefined) return 'it is for clients without a user name, which cannot connect'
  if (!isPattern && !names.has(user as string)) return `the user ${JSON.stringify(user)} is not imported`
  if (access === 'deny') return undefined
  if (filter.startsWith('$')) return 'an endpoint has no topics that begin with $'
  if (!isPattern && hasPlaceholder(filter)) return 'its %c or %u is text, and would become a placeholder'
  return undefined
}

/** Expects rules that passed `whyUnfit`. Calls `omit` for each grant that this user does not get. */
export function filtersOf(
  name: string,
  rules: readonly Rule[],
  omit: (rule: Rule, why: string) => void,
): { publish: string[]; subscribe: string[] } {
  const own = rules.filter(({ isPattern, user }) => isPattern || user === name)
  // An endpoint has no topics that begin with $.
  const denials = own.filter((rule) => rule.access === 'deny' && !widestFilterOf(rule, name).startsWith('$'))
  const [publish, subscribe] = [new Set<string>(), new Set<string>()]
  for (const rule of own) {
    const { isPattern, access, filter } = rule
    if (access === 'deny') continue
    const denial = denials.find((each) => overlaps(widestFilterOf(each, name), widestFilterOf(rule, name)))
    // mosquitto applies no patterns to a user name that contains a wildcard.
    const isBarred = /[+#]/.test(name) || (filter.includes('%u') && !fillsPlaceholder(name))
    if (isPattern && isBarred) omit(rule, 'the name has +, # or /')
    else if (denial !== undefined) omit(rule, `"${denial.text}" in line ${denial.line} overlaps it`)
    else {
      if (access !== 'read') publish.add(filter)
      if (access !== 'write') subscribe.add(filter)
    }
  }
  return { publish: [...publish], subscribe: [...subscribe] }
}

/** Returns a filter that covers everything the rule can match for this user, with any client id. */
function widestFilterOf({ isPattern, filter }: Rule, name: string): string {
  if (!isPattern) return filter
  const levels = filter.split('/')
  return levels.map((level) => (level.includes('%c') ? '+' : level.replaceAll('%u', () => name))).join('/')
}
