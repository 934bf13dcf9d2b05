/**
 * Runs a user's test once per seed. A failure reports the seed, the command that reproduces the run, and the
 * end of the trace, so even a bug that shows once in a thousand runs can be reproduced at will.
 *
 * Works with any test runner: a scenario fails by throwing.
 */

import { writeFileSync } from 'node:fs'
import { relative } from 'node:path'
import type { Random } from '../base/random.ts'
import { textOfThrown } from '../base/wording.ts'
import type { AnyContract, BodyValue, Given } from '../node/api/messages.ts'
import { type SimOptions, throwIfInvalid, validateWholeNumber } from './options.ts'
import { randomFor } from './seeds.ts'
import { type Simulation, simulate } from './simulate.ts'

/** Which seeds are run, and how a failure is reported. */
export interface SeedOptions {
  /** The first seed. Default 0. */
  readonly from?: number
  /**
   * The number of seeds. Default 100, which takes a few seconds for short runs of three nodes. Fewer seeds
   * rarely find a bug.
   */
  readonly count?: number
  /** How many lines from the end of the trace a failure report includes. Default 20. */
  readonly traceLines?: number
  /**
   * The command that runs this test, shown in the replay hint of a failure. Default: derived from how this
   * process was started.
   */
  readonly command?: string
  /**
   * Called with the failure report before the error is thrown. Use it with test runners that do not show the
   * thrown error: with ava, pass `t.log`. Default: none, because the error contains the whole report.
   */
  readonly report?: (text: string) => void
}

/** The context that a scenario receives for one seed. */
export interface SeedRun {
  readonly seed: number
  /** A random generator for the test's own use, determined by the seed. */
  readonly random: Random
  /** Like `simulate`, with this seed. Simulations left open by a successful scenario are closed. */
  simulate<Contract extends AnyContract = BodyValue>(
    options: Omit<SimOptions<Given<Contract>>, 'seed'>,
  ): Promise<Simulation<Contract>>
}

/** The result when all seeds passed. */
export interface SeedSummary {
  readonly seeds: number
  readonly virtualMs: number
}

/**
 * Runs `scenario` once per seed, in sequence. At the first failure, rejects with an error that contains the
 * seed, the cause, the command that reproduces the run, and the end of the trace.
 *
 * If the environment variable ZMQNET_SEED is set, only that seed is run. If ZMQNET_TRACE is set to a file
 * name, the whole trace of the last run is written to that file.
 */
export async function forEachSeed(
  options: SeedOptions,
  scenario: (run: SeedRun) => Promise<void>,
): Promise<SeedSummary> {
  const { from, count } = seedsOf(options)
  let virtualMs = 0
  for (let seed = from; seed < from + count; seed += 1) virtualMs += await runSeed(seed, options, scenario)
  return { seeds: count, virtualMs }
}

/** Returns the virtual milliseconds that the run took. */
async function runSeed(
  seed: number,
  options: SeedOptions,
  scenario: (run: SeedRun) => Promise<void>,
): Promise<number> {
  const simulations: Simulation[] = []
  const run: SeedRun = {
    seed,
    random: randomFor(seed, 'test'),
    simulate: async (simOptions) => {
      const simulation = await simulate({ ...simOptions, seed })
      simulations.push(simulation)
      return simulation
    },
  }
  try {
    await scenario(run)
    for (const simulation of simulations) await simulation.close()
  } catch (error) {
    const text = describeFailure(seed, error, simulations.at(-1), options)
    options.report?.(text)
    throw new Error(text, { cause: error })
  } finally {
    writeTrace(simulations)
  }
  return simulations.reduce((sum, { now }) => sum + now, 0)
}

/** The seeds to run: from the options, or the single one from the environment. */
function seedsOf(options: SeedOptions): { readonly from: number; readonly count: number } {
  const { from = 0, count = 100, traceLines = 20 } = options
  const envSeed = process.env.ZMQNET_SEED
  throwIfInvalid('play the seeds', [
    ...validateWholeNumber('from', from),
    ...validateWholeNumber('count', count, 1),
    ...validateWholeNumber('traceLines', traceLines),
    ...(envSeed === undefined || /^\d{1,10}$/.test(envSeed)
      ? []
      : [`ZMQNET_SEED must be a whole number; found the string "${envSeed}"`]),
  ])
  return envSeed === undefined ? { from, count } : { from: Number(envSeed), count: 1 }
}

function describeFailure(
  seed: number,
  error: unknown,
  simulation: Simulation | undefined,
  { command = replayCommand(), traceLines = 20 }: SeedOptions,
): string {
  const what = textOfThrown(error)
  const lines = [`Seed ${seed} failed: ${what}`, `Replay it: ZMQNET_SEED=${seed} ${command}`]
  if (simulation !== undefined && traceLines > 0) {
    const end = simulation.trace.slice(-traceLines)
    lines.push(`The last ${end.length} lines of its trace (ZMQNET_TRACE=trace.txt writes all):`, ...end)
  }
  return lines.join('\n')
}

/** Infers the command that started this process: an npm script, a program, or an unknown test runner. */
function replayCommand(): string {
  const { npm_lifecycle_event: script } = process.env
  if (script !== undefined && script !== 'npx') return script === 'test' ? 'npm test' : `npm run ${script}`
  const path = relative(process.cwd(), process.argv[1] ?? '')
  const isRunner = path === '' || path.startsWith('..') || path.includes('node_modules')
  return isRunner ? '(the same command)' : `node ${path}`
}

function writeTrace(simulations: readonly Simulation[]): void {
  const path = process.env.ZMQNET_TRACE
  if (path === undefined || path === '') return
  writeFileSync(path, simulations.flatMap(({ trace }) => trace.map((line) => `${line}\n`)).join(''))
}
