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
import { startScript } from '../support/child.ts'

const NAMES = Object.keys(SCENARIOS) as ScenarioName[]
const HELP = `Usage: npm run simulate -- [OPTIONS]

  --seeds N        how many seeds (default 10000); they go over the scenarios in turn
  --from N         the first seed (default 0)
  --scenario NAME  only this one: ${NAMES.join(', ')}
  --jobs N         how many processes (default: one for each core)
  --trace          plays one seed (--from) of one scenario, and shows what happened
`

interface Task {
  readonly scenario: ScenarioName
  readonly seed: number
}

interface Result {
  /** What was wrong, if anything. */
  readonly failure?: string
  readonly virtualMs: number
  readonly operations: number
}

/** V8's own threads would take the cores from the other processes. */
const NODE_OPTIONS = ['--single-threaded-gc', '--max-semi-space-size=32']

/** Plays all seeds; gives how many of them failed. */
async function playAll(tasks: readonly Task[], jobs: number): Promise<number> {
  const waiting = [...tasks].reverse()
  const sum = { played: 0, failed: 0, virtualMs: 0, operations: 0 }
  const count = ({ failure, virtualMs, operations }: Result): void => {
    sum.played += 1
    sum.virtualMs += virtualMs
    sum.operations += operations
    if (failure !== undefined) {
      sum.failed += 1
      process.stdout.write(`${failure}\n`)
    }
    if (sum.played % Math.ceil(tasks.length / 10) === 0)
      process.stderr.write(`${sum.played} of ${tasks.length} seeds, ${sum.failed} failed\n`)
  }
  const player = async (): Promise<void> => {
    const child = startScript(undefined, new URL(import.meta.url), ['player'], {
      execArgv: NODE_OPTIONS,
    }).process
    const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()))
    for (let task = waiting.pop(); task !== undefined; task = waiting.pop()) {
      child.send(task)
      const answer = new Promise<Result>((resolve) => child.once('message', resolve))
      const result = await Promise.race([answer, ended])
      const { scenario, seed } = task
      if (result !== undefined) count(result)
      else {
        count({
          failure: `The process that played ${scenario}, seed ${seed}, died`,
          virtualMs: 0,
          operations: 0,
        })
        return player()
      }
    }
    child.disconnect()
    await ended
  }
  await Promise.all(Array.from({ length: jobs }, player))
  const hours = (sum.virtualMs / 3_600_000).toFixed(1)
  process.stdout.write(
    `${sum.played} seeds, ${hours} virtual hours, ${sum.operations} operations, ${sum.failed} seeds failed\n`,
  )
  return sum.failed
}

/** The other side: plays the seeds that it is sent. */
function play(): void {
  process.on('message', async ({ scenario, seed }: Task) => {
    const verdict = await runScenario(scenario, seed)
    const { simulation, operations, faults } = verdict
    const failure = faults.length === 0 ? {} : { failure: describeVerdict(verdict) }
    process.send?.({ ...failure, virtualMs: simulation.now, operations } satisfies Result)
  })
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
      seeds: { type: 'string', default: '10000' },
      from: { type: 'string', default: '0' },
      scenario: { type: 'string' },
      jobs: { type: 'string', default: String(availableParallelism()) },
      trace: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  const [seeds, from, jobs] = [values.seeds, values.from, values.jobs].map(Number) as [number, number, number]
  const names = NAMES.filter((name) => values.scenario === undefined || name === values.scenario)
  if (values.help || names.length === 0 || ![seeds, from, jobs].every(Number.isInteger)) {
    process.stdout.write(HELP)
    return values.help ? 0 : 1
  }
  const task = (seed: number): Task => ({ scenario: names[seed % names.length] as ScenarioName, seed })
  if (values.trace) return showTrace(task(from).scenario, from)
  return playAll(
    Array.from({ length: seeds }, (_, index) => task(from + index)),
    jobs,
  )
}

if (process.argv[2] === 'player') play()
else process.exitCode = (await main()) === 0 ? 0 : 1
