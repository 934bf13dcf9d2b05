/**
 * Writes the figures of docs/performance.md and its chart from bench/results/latest.json. With `--measure`,
 * it makes that file first; further options go to main.js.
 */

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chartOf } from './chart.js'
import { compare, withRange } from './table.js'

const RESULTS = join(import.meta.dirname, 'results', 'latest.json')
const PAGE = join(import.meta.dirname, '..', 'docs', 'performance.md')
const CHART = join(import.meta.dirname, '..', 'docs', 'performance.svg')
const BETWEEN_MARKS = /(?<=<!-- figures: begin -->\n).*(?=<!-- figures: end -->)/s

/** The figures of the page. They take about four minutes. */
const FIGURES = [
  'request 64 B, 1 in flight',
  'request 64 B, 100 in flight',
  '1 KB object',
  '100 KB of records',
  'MiB',
  'one-way 64 B',
  'publish 64 B to 1 subscriber',
  'HTTP gateway',
  'to any of 7',
  'broadcast 64 B to 7, 1 in flight',
  'idle node with 16 peers',
]

function measure(options) {
  const only = FIGURES.flatMap((title) => ['--only', title])
  const args = [...only, '--laps', '3', '--ms', '250', ...options, '--json', RESULTS]
  execFileSync(process.execPath, [join(import.meta.dirname, 'main.js'), ...args], { stdio: 'inherit' })
}

function tableOf(table) {
  const [subject, ...others] = table.sides.map(({ name }) => name)
  const head = ['', subject, 'over the best peer', ...others.map((name) => `over ${name}`)]
  const rows = compare(table).map(({ title, own, ratios, best }) => [
    title,
    own,
    withRange(best),
    ...ratios.map((ratio) => ratio?.middle.toFixed(2) ?? ''),
  ])
  const [first, ...rest] = [head, ...rows].map((cells) => `| ${cells.join(' | ')} |`)
  return [first, `|---|${'---:|'.repeat(head.length - 1)}`, ...rest].join('\n')
}

function lossesOf(rows) {
  const lost = rows.filter(({ best }) => best.middle < 1)
  if (lost.length === 0) return 'No peer was better in any row.'
  const lines = lost.map(({ title, best }) => `- ${title}: ${best.middle.toFixed(2)} of ${best.name}`)
  return `The rows that zmqnet loses to a peer:\n\n${lines.join('\n')}`
}

function originOf({ date, commit, laps, ms, hardware, versions }) {
  const { system, processor, cores, memoryGiB } = hardware
  const programs = Object.entries(versions).map((entry) => entry.join(' '))
  const paragraph =
    `Measured on ${date} at commit ${commit}, in ${laps} laps of at least ${ms} ms, on ${system} with ` +
    `${cores} cores (${processor}) and ${memoryGiB} GiB of memory. Versions: ${programs.join(', ')}.`
  return paragraph.replace(/(.{1,110})(?: |$)/g, '$1\n').trimEnd()
}

const [first, ...options] = process.argv.slice(2)
if (first === '--measure') measure(options)
else if (first !== undefined) {
  console.error('Usage: node bench/page.js [--measure [options of main.js]]')
  process.exit(2)
}
const run = JSON.parse(readFileSync(RESULTS, 'utf8'))
const rows = compare(run.tables[0]).filter(({ best }) => best !== undefined)
const parts = [...run.tables.map(tableOf), lossesOf(rows), originOf(run)]
const page = readFileSync(PAGE, 'utf8')
if (!BETWEEN_MARKS.test(page)) throw new Error(`${PAGE} lacks the marks "figures: begin" and "figures: end"`)
writeFileSync(
  PAGE,
  page.replace(BETWEEN_MARKS, () => `\n${parts.join('\n\n')}\n\n`),
)
writeFileSync(CHART, chartOf(rows))
