/** The table of ordinary programs, and the choice of its rows for one run (pairwise testing). */

import type { Random } from '../../../src/base/random.ts'

/** No value stands in two columns, so a row can be written as a list of words. */
export const COLUMNS = {
  operation: 'call call-by-name own-node one-way broadcast text stream publish-call group put-get job'.split(
    ' ',
  ),
  caller: ['member', 'client'],
  loop: ['awaits', 'bursts', 'computes-10', 'computes-50'],
  handler: ['instant', 'before-await', 'after-await', 'timer'],
  slots: ['unlimited', 'concurrency'],
  node: ['idle', 'blocked', 'other-calls', 'other-subscription'],
  cores: ['idle-cores', 'busy-cores'],
  body: ['10B', '20KB', '200KB', '1MiB'],
  link: ['libzmq', 'direct', 'secure'],
}

export type Row = Record<keyof typeof COLUMNS, string>

/** Shapes that have failed before. They need more than two values, so pairs seldom hit them. */
const REGRESSIONS = [
  'call member computes-50 unlimited 10B libzmq',
  'group member computes-50 busy-cores 200KB libzmq',
  'stream member computes-50 1MiB direct',
  'stream computes-50 concurrency 200KB',
  'stream member computes-50 after-await concurrency blocked idle-cores 1MiB direct',
  'stream client computes-50 before-await concurrency other-subscription idle-cores 200KB secure',
  'one-way client computes-50 1MiB',
  'one-way member computes-50 before-await idle-cores 1MiB libzmq',
  'text bursts timer concurrency',
  'own-node bursts before-await blocked 10B',
  'publish-call member awaits before-await other-subscription 10B',
]
/** Each row is the best of this many random ones. */
const CANDIDATES = 400

export function formatRow(row: Row): string {
  return Object.keys(COLUMNS)
    .map((column) => row[column])
    .join(' ')
}

/** Returns the columns that the words name. */
export function parseRow(text: string): Partial<Row> {
  const entries = (text.match(/[^\s,]+/g) ?? []).map((word) => {
    const column = Object.keys(COLUMNS).find((each) => COLUMNS[each].includes(word))
    if (column !== undefined) return [column, word]
    throw new Error(`There is no value "${word}", only: ${Object.values(COLUMNS).flat().join(' ')}`)
  })
  return Object.fromEntries(entries)
}

/** False for what the API lacks, and for what is refused by contract. */
function isPossible({ operation, caller, loop, handler, slots, body }: Row): boolean {
  if (operation === (caller === 'client' ? 'broadcast' : 'text')) return false
  if (operation === 'own-node' && caller !== 'client') return false
  if (['put-get', 'job'].includes(operation) && body === '1MiB') return false
  if (operation === 'put-get') return handler === 'instant' && slots === 'unlimited'
  return !['call-by-name', 'broadcast'].includes(operation) || slots === 'unlimited' || loop === 'awaits'
}

export function listRows(): Row[] {
  let rows = [{}]
  for (const [column, values] of Object.entries(COLUMNS))
    rows = rows.flatMap((row) => values.map((value) => ({ ...row, [column]: value })))
  return rows.filter(isPossible)
}

export function listPairs(row: Row): string[] {
  const values = Object.values(row)
  return values.flatMap((one, index) => values.slice(index + 1).map((other) => `${one} ${other}`))
}

function filterRows(rows: Row[], words: string): Row[] {
  const wanted = Object.entries(parseRow(words))
  return rows.filter((row) => wanted.every(([column, value]) => row[column] === value))
}

/** Returns rows with each possible pair of values, and more up to `count`. All have the words of `only`. */
export function chooseRows(random: Random, count: number, only = ''): Row[] {
  const all = filterRows(listRows(), only)
  if (all.length === 0) throw new Error(`The API has no program with "${only}"`)
  const missing = new Set(all.flatMap(listPairs))
  const gain = (row) => listPairs(row).filter((pair) => missing.has(pair)).length
  const chosen = new Set<Row>()
  const add = (words) => {
    const rows = filterRows(all, words)
    if (rows.length === 0) return
    const candidates = Array.from({ length: CANDIDATES }, () => rows[random.below(rows.length)])
    const best = candidates.reduce((one, other) => (gain(other) > gain(one) ? other : one))
    for (const pair of listPairs(best)) missing.delete(pair)
    chosen.add(best)
  }
  for (const words of REGRESSIONS) add(words)
  for (const pair of missing) add(pair)
  while (chosen.size < Math.min(count, all.length)) add('')
  return [...chosen]
}
