/** Recovery does not depend on a caller's patience, and impatience costs no healthy link. */

import { seededRandom } from '../../../src/base/random.ts'
import { simulatorOf } from '../simulator-of.ts'
import { below, type Plan } from '../subject.ts'
import * as healthyLinks from './healthy-links.ts'
import * as recovery from './recovery.ts'

const CELLS = [recovery, healthyLinks].flatMap(({ CELLS, judge }) =>
  CELLS.map((cell) => ({ name: Object.values(cell).join('/').replace(' ', '-'), cell, judge })),
)

/** The seed chooses one of the cells whose name has all words of `only` as parts. */
function chooseCell(seed: number, only = '') {
  const words = only.split(/[ /]/).filter((word) => word !== '')
  const cells = CELLS.filter(({ name }) => words.every((word) => name.split('/').includes(word)))
  if (cells.length === 0) throw new Error(`No cell has all of "${only}"; one is ${CELLS[0].name}`)
  return cells[seededRandom(seed).below(cells.length)]
}

export async function play({ seed, only, release }: Plan) {
  const { name, cell, judge } = chooseCell(seed, only)
  const simulate = (options) => simulatorOf(release).simulate({ ...options, seed })
  const { findings, counts } = await judge(simulate, cell, () => seededRandom(seed))
  return { findings: findings.map((text) => `${name}: ${text}`), counts: { ...counts, cells: 1 } }
}

/** One seed plays only one kind of cell, so the work of both kinds counts together. */
export function shortfalls(counts) {
  const operations = (counts['good operations'] ?? 0) + (counts['unanswered calls on healthy links'] ?? 0)
  return below({ ...counts, operations }, { operations: 5 })
}
