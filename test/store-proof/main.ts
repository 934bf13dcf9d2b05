/**
 * The long proof of the store: `npm run proof`. The exit code is 0 when it passes; with a planted fault, when
 * that is found. In real processes, a seed repeats the order of the faults, but not their timing.
 */

import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { probe } from '../support/child.ts'
import { hasEtcd } from '../support/etcd.ts'
import { hasPgBouncer, hasPostgres } from '../support/postgres.ts'
import { PLANTS, type PlantName } from './plants.ts'
import type { Plan } from './prove.ts'
import { proveReal } from './real.ts'
import { proveSimulated } from './simulated.ts'

const REAL = ['lmdb', 'etcd', 'postgres', 'pgbouncer'] as const
const STAGES = [...REAL, 'sim'] as const
type StageName = (typeof STAGES)[number]
const MAX_SHOWN = 10
/** Four engines and the restores then fit into five minutes. Long faults need more than 10 s. */
const SECONDS = 20
const PACE_MS = 20
const RESTORES_MS = 600_000
const USAGE = `Usage: npm run proof -- [${STAGES.join('] [')}] [--seconds N] [--seed N] [--plant NAME]
Default: all but sim, ${SECONDS} seconds each, a random seed. pgbouncer is PostgreSQL through PgBouncer.
Faults to plant: ${Object.keys(PLANTS).join(', ')}`

function readArguments(): { stages: StageName[]; plan: Plan } {
  const text = { type: 'string' } as const
  const options = { seconds: text, seed: text, plant: text }
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const { seconds = String(SECONDS), seed = String(randomInt(1e6)), plant } = values
  const stages = (positionals.length > 0 ? positionals : REAL) as StageName[]
  for (const stage of stages) if (!STAGES.includes(stage)) throw new Error(`Unknown engine "${stage}"`)
  for (const value of [seconds, seed])
    if (!/^\d{1,9}$/.test(value)) throw new Error(`"${value}" is no whole number`)
  if (plant !== undefined && !Object.hasOwn(PLANTS, plant)) throw new Error(`Unknown fault "${plant}"`)
  if (stages.includes('etcd') && !hasEtcd)
    throw new Error('There is no etcd: apt install etcd-server etcd-client')
  if ((stages.includes('postgres') && !hasPostgres) || (stages.includes('pgbouncer') && !hasPgBouncer))
    throw new Error('PostgreSQL or PgBouncer is missing: apt install postgresql pgbouncer')
  return {
    stages,
    plan: { seed: Number(seed), paceMs: PACE_MS, forMs: 1000 * Number(seconds), plant: plant as PlantName },
  }
}

async function run(stage: StageName, plan: Plan): Promise<boolean> {
  const folder = stage === 'sim' ? undefined : mkdtempSync(join(tmpdir(), 'zmqnet-proof-'))
  console.log(`${stage}, seed ${plan.seed}${folder ? `; if it fails, its histories stay in ${folder}` : ''}`)
  const { findings, shortfalls, work, faults } =
    stage === 'sim' ? await proveSimulated(plan) : await proveReal(stage, plan, folder as string)
  for (const [name, count] of Object.entries({ ...work, ...faults }))
    console.log(`${String(count).padStart(9)} ${name}`)
  for (const text of shortfalls) console.log(`too little: ${text}`)
  for (const kind of new Set(findings.map((finding) => finding.kind))) {
    const ofKind = findings.filter((finding) => finding.kind === kind)
    console.log(`${ofKind.length} findings "${kind}":`)
    for (const { text } of ofKind.slice(0, MAX_SHOWN)) console.log(`  ${text}`)
  }
  const planted = plan.plant && PLANTS[plan.plant].finds
  const passed = planted
    ? findings.some(({ kind }) => kind === planted)
    : findings.length + shortfalls.length === 0
  if (planted) console.log(`${stage}: the planted fault was ${passed ? 'found' : 'NOT FOUND'}`)
  else console.log(`${stage}: ${passed ? 'passed' : 'FAILED'}`)
  if (passed && folder !== undefined) rmSync(folder, { recursive: true, force: true })
  return passed
}

/** A restore loses writes on purpose, so it has judges of its own. */
function runRestores(stages: readonly StageName[]): boolean {
  const cwd = fileURLToPath(new URL('../../..', import.meta.url))
  const files = stages.map(
    (each) => `test/store-proof/${each === 'sim' ? 'simulated' : 'real'}.restores.test.ts`,
  )
  const { code, out } = probe(process.execPath, ['scripts/test.js', ...files], {
    cwd,
    deadlineMs: RESTORES_MS,
  })
  console.log(`restores:\n${out}`)
  return code === 0
}

// Only an orderly exit ends the processes that are frozen.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
let asked: ReturnType<typeof readArguments>
try {
  asked = readArguments()
} catch (error) {
  console.error(`${(error as Error).message}\n${USAGE}`)
  process.exit(2)
}
for (const stage of asked.stages) if (!(await run(stage, asked.plan))) process.exitCode = 1
if (asked.plan.plant === undefined && !runRestores(asked.stages)) process.exitCode = 1
