/**
 * Plays many seeds of the scenarios, in several processes side by side, or shows the trace of one: `npm run
 * simulate`. The exit code is 1 when a node broke a promise.
 */

import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import {
  describeVerdict,
  runScenario,
  SCENARIOS,
  type ScenarioName,
} from '../../src/sim/scenarios/scenarios.ts'
import { IS_PLAYER, playInPool, servePool } from '../support/seed-pool.ts'

const NAMES = Object.keys(SCENARIOS) as ScenarioName[]
/** Under three minutes on two slow cores. */
const SEEDS = 300
const HELP = `Usage: npm run simulate -- [OPTIONS]

  --seeds N        how many seeds (default ${SEEDS}); they go over the scenarios in turn
  --from N         the first seed (default 0)
  --scenario NAME  only this one: ${NAMES.join(', ')}
  --jobs N         how many processes (default: one for each core)
  --bail           stops after the first seed that fails
  --trace          plays one seed (--from) of one scenario, and shows what happened
`

interface Result {
  /** What was wrong, if anything. */
  readonly failure?: string
  readonly virtualMs: number
  readonly operations: number
}

function scenarioOf(seed: number, names: readonly string[]): ScenarioName {
  return names[seed % names.length] as ScenarioName
}

/** Plays all seeds; gives how many of them failed. */
async function playAll(
  names: readonly ScenarioName[],
  { bails, ...range }: { from: number; count: number; processes: number; bails: boolean },
): Promise<number> {
  const sum = { played: 0, failed: 0, virtualMs: 0, operations: 0 }
  await playInPool<Result>({
    ...range,
    script: new URL(import.meta.url),
    argv: names,
    onResult(seed, result) {
      sum.played += 1
      sum.virtualMs += result?.virtualMs ?? 0
      sum.operations += result?.operations ?? 0
      const death = `The process that played ${scenarioOf(seed, names)}, seed ${seed}, died`
      const failure = result === undefined ? death : result.failure
      if (failure === undefined) return undefined
      sum.failed += 1
      process.stdout.write(`${failure}\n`)
      return bails ? 'stop' : undefined
    },
  })
  const hours = (sum.virtualMs / 3_600_000).toFixed(1)
  process.stdout.write(
    `${sum.played} seeds, ${hours} virtual hours, ${sum.operations} operations, ${sum.failed} seeds failed\n`,
  )
  return sum.failed
}

async function play(seed: number): Promise<Result> {
  const verdict = await runScenario(scenarioOf(seed, process.argv.slice(3)), seed)
  const { simulation, operations, faults } = verdict
  const failure = faults.length === 0 ? {} : { failure: describeVerdict(verdict) }
  return { ...failure, virtualMs: simulation.now, operations }
}

async function showTrace(scenario: ScenarioName, seed: number): Promise<number> {
  const verdict = await runScenario(scenario, seed)
  const end = verdict.faults.length === 0 ? 'The nodes passed' : describeVerdict(verdict)
  process.stdout.write(`${[...verdict.simulation.trace, end].join('\n')}\n`)
  return verdict.faults.length
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seeds: { type: 'string', default: String(SEEDS) },
      from: { type: 'string', default: '0' },
      scenario: { type: 'string' },
      jobs: { type: 'string', default: String(availableParallelism()) },
      bail: { type: 'boolean', default: false },
      trace: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  const [seeds, from, jobs] = [values.seeds, values.from, values.jobs].map(Number) as [number, number, number]
  const names = NAMES.filter((name) => values.scenario === undefined || name === values.scenario)
  const isValid = [seeds, from, jobs].every(Number.isInteger) && seeds > 0 && jobs > 0
  if (values.help || names.length === 0 || !isValid) {
    process.stdout.write(HELP)
    return values.help ? 0 : 1
  }
  if (values.trace) return showTrace(scenarioOf(from, names), from)
  return playAll(names, { from, count: seeds, processes: jobs, bails: values.bail })
}

if (IS_PLAYER) servePool(play)
else process.exitCode = (await main()) === 0 ? 0 : 1
