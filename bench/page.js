/**
 * Writes the figures of docs/reference/performance.md and its chart from bench/results/latest.json. With
 * `--measure`, it measures first: all rows, or those of `--only`. Further options go to main.js.
 */

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chartOf } from './chart.js'
import { choose } from './options.js'
import { compare, withRange } from './table.js'

const RESULTS = join(import.meta.dirname, 'results', 'latest.json')
const PAGE = join(import.meta.dirname, '..', 'docs', 'reference', 'performance.md')
const CHART = join(import.meta.dirname, '..', 'docs', 'reference', 'performance.svg')
const BETWEEN_MARKS = /(?<=<!-- figures: begin -->\n).*(?=<!-- figures: end -->)/s
const SOCKETS = ['libzmq', 'direct']
/** The laps are fixed before a run, so that its results cannot decide when it ends. */
const LAPS = ['--sets', '2', '--laps', '4']

/** The rows of the page, in their order. */
const ROWS = [
  'request 64 B, 1 in flight',
  'cold start: the first 1,000 requests',
  'open loop of 1,000 calls/s, 1 KB object',
  'broadcast 64 B to 7, 1 in flight',
  'HTTP gateway to 4 workers, 64 connections',
  'request 64 B, 100 in flight',
  'request 64 B, 100 in flight, with options',
  'request 64 B, 100 in flight, to any of 7',
  'request 1 KB object, 100 in flight',
  'request 100 KB of records, 8 in flight',
  'request 1 MiB, 2 in flight',
  'request 4 MiB, 2 in flight',
  'one-way 64 B',
  'publish 64 B to 1 subscriber',
  'publish 1 KB object to 1 subscriber',
]

function measure(options) {
  const isOnly = (index) => options[index] === '--only' || options[index - 1] === '--only'
  const texts = options.filter((_, index) => options[index - 1] === '--only')
  const only = (texts.length > 0 ? choose(ROWS, texts) : ROWS).flatMap((title) => ['--only', title])
  const output = ['--json', RESULTS, ...(texts.length > 0 ? ['--merge'] : [])]
  const rest = options.filter((_, index) => !isOnly(index))
  const args = [...only, '--without', 'raw', ...LAPS, ...rest, ...output]
  const main = join(import.meta.dirname, 'main.js')
  const { status } = spawnSync(process.execPath, [main, ...args], { stdio: 'inherit' })
  // Without a peer that has failed, zmqnet could look better than it is.
  if (status !== 0) throw new Error('The run has failed, so the page stays. Measure these rows again: --only')
}

/** A row shows its rate. One that has a pace shows its times instead. */
function shownOf(figures) {
  return ROWS.flatMap((row) => {
    const all = figures.filter((figure) => figure.row === row)
    if (all.length === 0) throw new Error(`"${row}" has no results. Measure it: --measure --only`)
    return all.some(({ title }) => title === row) ? all.filter(({ title }) => title === row) : all
  })
}

function tableOf(shown, compared) {
  const find = (title, side) => compared.find((each) => each.title === title && each.side === side)
  const cellsOf = (title, side) => {
    const { own = '', best } = find(title, side) ?? {}
    const cpu = find(`${title}, CPU time`, side)?.ratios.find((ratio) => ratio && ratio.name === best?.name)
    return [own, best ? `**${withRange(best).replace(' ', '** ')} ${best.name}` : '', withRange(cpu)]
  }
  const head = ['', ...SOCKETS.flatMap((side) => [side, 'over the best peer', 'CPU time'])]
  const rows = shown.map(({ title }) => [title, ...SOCKETS.flatMap((side) => cellsOf(title, side))])
  const [first, ...rest] = [head, ...rows].map((cells) => `| ${cells.join(' | ')} |`)
  return [first, `|---|${'---:|'.repeat(head.length - 1)}`, ...rest].join('\n')
}

function originOf({ hardware, versions }, shown) {
  const { system, processor, cores, memoryGiB } = hardware
  const all = (key) => [...new Set(shown.map((figure) => figure[key]))].join(' and ')
  const counts = shown.flatMap(({ laps }) => Object.values(laps).map((each) => each.filter(Boolean).length))
  const [least, most] = [Math.min(...counts), Math.max(...counts)]
  const used = ['zmqnet', 'Node.js', 'zeromq.js', 'libzmq', 'nats-server', '@nats-io/transport-node']
  const programs = [...used, 'moleculer', 'undici'].map((name) => `${name} ${versions[name]}`)
  const paragraph =
    `Measured on ${all('date')} at commit ${all('commit')}, on ${system} with ${cores} cores ` +
    `(${processor}) and ${memoryGiB} GiB of memory. Laps for each row: ${least === most ? most : `${least} to ${most}`}. ` +
    (least < 6 ? 'With fewer than 6 laps, the brackets have only their range. ' : '') +
    `Versions: ${programs.join(', ')}.`
  return paragraph.replace(/(.{1,110})(?: |$)/g, '$1\n').trimEnd()
}

function write() {
  const run = JSON.parse(readFileSync(RESULTS, 'utf8'))
  const [{ sides, figures }] = run.tables
  const shown = shownOf(figures)
  const rows = compare({ sides, figures: shown }).filter(({ best }) => best !== undefined)
  const parts = [tableOf(shown, compare({ sides, figures })), originOf(run, shown)]
  const page = readFileSync(PAGE, 'utf8')
  if (!BETWEEN_MARKS.test(page)) throw new Error(`${PAGE} lacks "figures: begin" and "figures: end"`)
  writeFileSync(
    PAGE,
    page.replace(BETWEEN_MARKS, () => `\n${parts.join('\n\n')}\n\n`),
  )
  writeFileSync(CHART, chartOf(rows))
}

try {
  const [first, ...options] = process.argv.slice(2)
  if (first === '--measure') measure(options)
  else if (first !== undefined) throw new Error('Usage: node bench/page.js [--measure [options of main.js]]')
  write()
} catch (error) {
  console.error(`bench: ${error.message}`)
  process.exitCode = 2
}
