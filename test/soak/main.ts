/**
 * `npm run soak`: plays the long runs of runs.ts in turn, and prints their findings and a table. The exit code
 * is 1 if one has failed, 2 for a wrong argument, and 3 if none has failed, but one lacks a program.
 */

import { once } from 'node:events'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { probe } from '../support/child.ts'
import { hasEtcd } from '../support/etcd.ts'
import { Namespaces } from '../support/namespaces.ts'
import { hasPgBouncer, hasPostgres } from '../support/postgres.ts'
import { startInGroup } from '../support/process-group.ts'
import { hasPrometheus } from '../support/prometheus.ts'
import { isInstalled } from './networks/network.ts'
import { choose, type Run, runsOf, subjectUrl } from './runs.ts'
import type { Counts, Plan, Result, Subject } from './subject.ts'

const HELP = `Usage: npm run soak -- [RUN...] [OPTIONS]      test/soak/README.md describes the runs

  --large      the runs that fill two cores, instead of the usual ones
  --seed N     the first seed; default: from the hash of the commit
  --seeds N    how many seeds each run plays
  --bail       stops at the first seed with a finding
  --trace      plays one seed of a simulated run, and writes its trace to a file

Some runs also take --seconds N, --size N, --only NAME, --plant NAME or --sockets KIND.
"impatience", "programs" and "networks" play an earlier release with --release NAME, and "programs" also on
one side, with --callers or --workers.`
const HAS = { etcd: hasEtcd, postgres: hasPostgres, pgbouncer: hasPgBouncer, prometheus: hasPrometheus }
const NUMBERS = ['seed', 'seeds', 'seconds', 'size']
const PLAYER = fileURLToPath(new URL('./player.js', import.meta.url))
const TRACE = join(tmpdir(), `zmqnet-trace-${process.pid}.txt`)
/** V8's own threads would take the cores from the other simulations. */
const SIMULATION_FLAGS = ['--single-threaded-gc', '--max-semi-space-size=32']
const MAX_SHOWN = 10

function readArguments() {
  const typed = (type, names) => names.map((name) => [name, { type }])
  const options = Object.fromEntries([
    ...typed('boolean', ['large', 'bail', 'trace', 'help']),
    ...typed('string', [...NUMBERS, 'only', 'plant', 'sockets', 'release', 'callers', 'workers']),
  ])
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  for (const name of NUMBERS.filter((each) => each in values)) {
    const least = name === 'seed' ? 0 : 1
    if (!/^\d{1,9}$/.test(values[name]) || values[name] < least)
      throw new Error(`--${name} is a whole number of at least ${least}, not "${values[name]}"`)
    values[name] = Number(values[name])
  }
  const { large = false, bail, trace, help, seed = seedOfCommit(), seeds, ...given } = values
  const runs = choose(runsOf(seed), positionals, large)
  for (const { name, options = {} } of runs)
    for (const key of Object.keys(given)) if (!(key in options)) throw new Error(`${name} takes no --${key}`)
  return { runs, seed, seeds: trace ? 1 : seeds, bail, trace, help, given }
}

/** Seven hex digits give at most nine decimal ones. A copy without git gets 0. */
function seedOfCommit(): number {
  return Number.parseInt(probe('git', ['rev-parse', 'HEAD'], { cwd: '.' }).out.slice(0, 7), 16) || 0
}

function commandOf({ name }: Run, seed: number, seeds: number): string {
  const flags = Object.entries({ ...asked.given, seed, seeds })
  return `npm run soak -- ${name} ${flags.map(([key, value]) => `--${key} ${JSON.stringify(value)}`).join(' ')}`
}

/** Plays the waiting plans in one process, until none is left or the process has died. */
async function playSome(run: Run, waiting: Plan[], onResult: (plan: Plan, result: Result) => void) {
  const flags = run.seeds === undefined ? ['--expose-gc'] : SIMULATION_FLAGS
  const { child, closed, stop } = startInGroup([...flags, PLAYER, subjectUrl(run)], {
    cwd: '.',
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    // With ZMQNET_SEED, each seed of a run would be the same one.
    env: { ZMQNET_SEED: undefined, ZMQNET_TRACE: asked.trace && TRACE },
  })
  for (let plan = waiting.shift(); plan !== undefined; plan = waiting.shift()) {
    const seconds = 60 * (run.minutes ?? 10) + 2 * (plan.seconds ?? 0)
    const signal = AbortSignal.timeout(1000 * seconds)
    child.send(plan)
    const [result] = await Promise.race([once(child, 'message', { signal }), closed.then(() => [])]).catch(
      () => [],
    )
    const end = signal.aborted ? `it did not end within ${seconds} s` : 'its process died'
    onResult(plan, result ?? { findings: [end], counts: {} })
    if (result === undefined) break
  }
  await stop()
}

function isAvailable(need: string): boolean {
  if (need === 'namespaces') return Namespaces.obstacle() === undefined
  return HAS[need] ?? isInstalled(need)
}

/** Returns the text for the table. Only "passed" is a success. */
async function judge(run: Run, seeds: number): Promise<string> {
  const missing = run.needs?.filter((need) => !isAvailable(need)) ?? []
  if (missing.length > 0) {
    console.log(`NOT RUN: install ${missing.join(', ')}, or use .ci/run as root on Debian`)
    return 'NOT RUN'
  }
  const plan = { ...run.options, ...asked.given, part: run.name.split('/').slice(1).join('/') }
  const waiting = Array.from({ length: seeds }, (_, index) => ({ ...plan, seed: asked.seed + index }))
  const sums: Counts = {}
  let failed = 0
  const onResult = ({ seed }: Plan, { findings, counts }: Result): void => {
    for (const [name, by] of Object.entries({ ...counts, seeds: 1 })) sums[name] = (sums[name] ?? 0) + by
    if (findings.length === 0) return
    failed += 1
    if (asked.bail) waiting.length = 0
    for (const text of findings.slice(0, MAX_SHOWN)) console.log(`FINDING ${text}`)
    console.log(`  ${findings.length} in this seed. Replay it: ${commandOf(run, seed, 1)}`)
  }
  const lane = async (): Promise<void> => {
    while (waiting.length > 0) await playSome(run, waiting, onResult)
  }
  await Promise.all(Array.from({ length: run.seeds === undefined ? 1 : availableParallelism() }, lane))
  for (const name of Object.keys(sums).sort()) console.log(`${String(sums[name]).padStart(10)} ${name}`)
  const shortfalls = ((await import(subjectUrl(run))) as Subject).shortfalls(sums, plan)
  for (const text of shortfalls) console.log(`TOO LITTLE ${text}`)
  if (failed > 0) return `FAILED in ${failed} of ${sums.seeds}`
  return shortfalls.length > 0 ? 'TOO LITTLE WORK' : 'passed'
}

/** Minutes and seconds, such as "2:05". */
function clock(seconds: number): string {
  return `${Math.floor(seconds / 60)}:${String(Math.floor(seconds % 60)).padStart(2, '0')}`
}

let asked: ReturnType<typeof readArguments>
try {
  asked = readArguments()
} catch ({ message }) {
  console.error(`${message}\n\n${HELP}`)
  process.exit(2)
}
if (asked.help) {
  console.log(HELP)
  process.exit(0)
}
// Only an orderly exit ends the current run.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
const rows: string[] = []
let [passed, notRun] = [0, 0]
for (const run of asked.runs) {
  const [seeds, startedAt] = [asked.seeds ?? run.seeds ?? 1, process.uptime()]
  console.log(`\n${run.name}`)
  const result = await judge(run, seeds)
  const time = clock(process.uptime() - startedAt)
  rows.push(`${time.padStart(6)}  ${result.padEnd(20)}  ${commandOf(run, asked.seed, seeds)}`)
  console.log(rows.at(-1))
  if (result === 'NOT RUN') notRun += 1
  if (result === 'passed') passed += 1
  else if (asked.bail) break
}
if (asked.trace) console.log(`The trace is in ${TRACE}`)
if (rows.length > 1) console.log(`\n${rows.join('\n')}`)
console.log(`${passed} of ${asked.runs.length} runs passed, in ${clock(process.uptime())}`)
if (passed < asked.runs.length) process.exitCode = passed + notRun === asked.runs.length ? 3 : 1
