/**
 * The long proof of jobs: `npm run jobs`, in the simulator or in real processes. It prints what happened, and
 * each broken promise. The exit code is 1 when there is one, or when the run did too little.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { IS_PLAYER, playInPool, servePool } from '../support/seed-pool.ts'
import { BACKINGS } from './backings.ts'
import { count } from './history.ts'
import { proveReal, type Size } from './real.ts'
import { proveSimulated, shortfallsOf, type Verdict } from './simulated.ts'

/** Under three minutes on two slow cores. */
const SEEDS = 300
const JOBS = 6000
const LONG_SECONDS = 60
const MAX_SHOWN = 50
const USAGE = `Usage: npm run jobs -- [FIRST [COUNT]] [--bail]
         seeds of the simulator; default: 0 ${SEEDS}. --bail stops after the first that fails
       npm run jobs -- ENGINE... [--jobs N] [--seconds N]
         real processes on ${Object.keys(BACKINGS).join(', ')}: an even number of jobs (default ${JOBS}),
         and one that takes at least these seconds (default ${LONG_SECONDS})`

function report(title: string, counts: Record<string, number>, faults: readonly string[]): void {
  for (const name of Object.keys(counts).sort()) console.log(`${String(counts[name]).padStart(9)} ${name}`)
  for (const text of faults.slice(0, MAX_SHOWN)) console.log(text)
  console.log(`${title}: ${faults.length === 0 ? 'passed' : `FAILED with ${faults.length} findings`}`)
  if (faults.length > 0) process.exitCode = 1
}

async function simulated(bails: boolean, from = 0, seeds = SEEDS): Promise<void> {
  const verdict: Verdict = { findings: [], counts: {} }
  await playInPool<Verdict>({
    script: new URL(import.meta.url),
    from,
    count: seeds,
    onResult(seed, result = { findings: [{ seed, text: 'its process died' }], counts: { seeds: 1 } }) {
      verdict.findings.push(...result.findings)
      for (const [name, by] of Object.entries(result.counts)) count(verdict, name, by)
      return bails && result.findings.length > 0 ? 'stop' : undefined
    },
  })
  verdict.findings.sort((one, other) => one.seed - other.seed)
  const broken = verdict.findings.map(({ seed, kind = 'error', text }) => `seed ${seed}, ${kind}: ${text}`)
  const shortfalls = shortfallsOf(verdict).map((text) => `too little: ${text}`)
  report('simulator', verdict.counts, [...shortfalls, ...broken])
}

async function real(engine: string, size: Size): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-jobs-'))
  console.log(`${engine}; if it fails, its ledger stays in ${folder}`)
  const { findings, steps, counts } = await proveReal(engine, size, folder)
  for (const { name, running, unadded } of steps) {
    console.log(`${name}: ${running} jobs were running, and ${unadded} were being added`)
    if (running < 2) findings.push(`too little: the ${name} met only the long job`)
  }
  report(engine, counts, findings)
  if (findings.length === 0) rmSync(folder, { recursive: true, force: true })
}

async function main(): Promise<void> {
  // Only an orderly exit ends the children.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  const { values, positionals: words } = parseArgs({
    allowPositionals: true,
    options: {
      bail: { type: 'boolean', default: false },
      jobs: { type: 'string', default: String(JOBS) },
      seconds: { type: 'string', default: String(LONG_SECONDS) },
    },
  })
  const isWhole = (word: string): boolean => /^\d{1,9}$/.test(word)
  const size = { jobs: Number(values.jobs), longMs: 1000 * Number(values.seconds) }
  const isSize = [values.jobs, values.seconds].every(isWhole) && size.jobs > 0 && size.jobs % 2 === 0
  if (words.length <= 2 && words.every(isWhole) && Number(words[1]) !== 0)
    await simulated(values.bail, ...words.map(Number))
  else if (isSize && words.every((word) => Object.hasOwn(BACKINGS, word)))
    for (const engine of words) await real(engine, size)
  else {
    console.error(USAGE)
    process.exitCode = 2
  }
}

if (IS_PLAYER) servePool((seed) => proveSimulated([seed]))
else await main()
