/**
 * `npm run workloads [-- NAME...] [--all] [--sim] [--from N] [--seeds N]` prints each figure with its goal,
 * and fails when one is missed. NAME is the beginning of a name. Without one, real processes run only
 * DEFAULT_NAMES, unless `--all` is given. Of several seeds, it shows the first, and the misses of all.
 */

import { parseArgs } from 'node:util'
import { forEachSeed } from '../../src/sim/index.ts'
import { DEFAULT_NAMES, WORKLOADS } from './list.ts'
import { runReal } from './real.ts'
import { runSimulated } from './simulated.ts'
import { none, type Workload } from './workload.ts'

/** Workloads that mostly wait run side by side. */
const AT_A_TIME = 4

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    all: { type: 'boolean', default: false },
    sim: { type: 'boolean', default: false },
    from: { type: 'string', default: '0' },
    seeds: { type: 'string', default: '1' },
  },
})
const possible = WORKLOADS.filter(({ seeds }) => !values.sim || seeds !== 0)
const usual = values.all || values.sim ? [''] : DEFAULT_NAMES
const starts = positionals.length > 0 ? positionals : usual
const unknown = starts.find((start) => !possible.some(({ name }) => name.startsWith(start)))
if (unknown !== undefined) {
  process.stderr.write(
    `There is no workload "${unknown}", only:\n${possible.map(({ name }) => `  ${name}\n`).join('')}`,
  )
  process.exit(2)
}
const chosen = possible.filter(({ name }) => starts.some((start) => name.startsWith(start)))
const total = { ok: 0, MISSED: 0 }

function row(cells: readonly string[]): void {
  const widths = [30, 9, 38, 8, 15]
  process.stdout.write(`${cells.map((cell, index) => cell.padEnd(widths[index] ?? 0)).join(' ')}\n`)
}

async function play(workload: Workload): Promise<void> {
  let isFirst = true
  await forEachSeed({ from: Number(values.from), count: Number(values.seeds) }, async (run) => {
    const played = values.sim ? runSimulated(workload, run) : runReal(workload, run.seed)
    const figures = await played.catch((error) => [none('errors of the program', [String(error)])])
    for (const { what, value, goal, isMet } of figures) {
      const judged = isMet ? 'ok' : 'MISSED'
      const verdict = goal === undefined ? '' : judged
      if (verdict !== '') total[verdict] += 1
      if (isFirst || !isMet) row([workload.name, String(run.seed), what, value, goal ?? '', verdict])
    }
    isFirst = false
  })
}

async function playAll(workloads: readonly Workload[], atATime: number): Promise<void> {
  const rest = workloads.values()
  const lane = async (): Promise<void> => {
    for (const workload of rest) await play(workload)
  }
  await Promise.all(Array.from({ length: atATime }, lane))
}

row(['WORKLOAD', 'SEED', 'FIGURE', 'VALUE', 'GOAL', 'VERDICT'])
const light = chosen.filter(({ isHeavy }) => !isHeavy && !values.sim)
const alone = chosen.filter((each) => !light.includes(each))
await playAll(light, AT_A_TIME)
await playAll(alone, 1)
const extent = `${chosen.length} of ${possible.length} workloads`
process.stdout.write(
  `${extent}: ${total.ok} ok, ${total.MISSED} missed, in ${Math.round(process.uptime())} s\n`,
)
process.exitCode = total.MISSED === 0 ? 0 : 1
