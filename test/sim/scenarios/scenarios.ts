/**
 * Named stress scenarios for real nodes, each determined by a seed: a random workload with faults for up to a
 * minute, then recovery, then the checks. CI runs each with a few seeds, `npm run soak` with hundreds.
 */

import type { Random } from '../../../src/base/random.ts'
import { textOfThrown } from '../../../src/base/wording.ts'
import { type FaultKind, planFaults, unleash } from '../../../src/sim/faults.ts'
import { CALM, type LinkFaults } from '../../../src/sim/network/conditions.ts'
import { DEFAULT_QUEUE_BYTES } from '../../../src/sim/network/network.ts'
import type { SimOptions } from '../../../src/sim/options.ts'
import { randomFor } from '../../../src/sim/seeds.ts'
import { type Simulation, simulate } from '../../../src/sim/simulate.ts'
import { allEndWell, judge } from '../check/checkers.ts'
import { drill } from './drills.ts'
import { overload, replace } from './exercises.ts'
import { Workload, type WorkloadOptions } from './workload.ts'

/** The definition of a scenario. Times are in virtual milliseconds. */
export interface Scenario {
  readonly nodes: readonly string[]
  /** The network conditions during the fault phase, or a function that derives them from the seed. */
  readonly network: LinkFaults | ((random: Random) => LinkFaults)
  /** Maximum bytes in flight per direction of a connection. Default: as in `SimOptions`. */
  readonly queueBytes?: number
  /** The duration of the fault phase, during which the workload runs and faults are injected. */
  readonly fireMs: number
  /** The kinds of faults that `planFaults` chooses from. An empty list plans no faults. */
  readonly faultKinds: readonly FaultKind[]
  readonly workload: Omit<WorkloadOptions, 'seed'>
  /** Chunking of large bodies. Default: chunks of 1500 bytes for bodies of 12,000 bytes or more. */
  readonly pace?: SimOptions['pace']
  /** Time on a fault-free network after the fault phase, by which all nodes must see each other alive. */
  readonly healMs: number
  /** Whether nodes authenticate each other. Default false. */
  readonly secure?: boolean
  /** If true, every operation must succeed unless its handler fails on purpose. Default false. */
  readonly isPeaceful?: boolean
  /** The seed nodes, whose addresses every node starts with. Default: every node has a list of all nodes. */
  readonly seeds?: readonly string[]
  /** The last phase, on a fault-free network. Returns its failures. Default: the built-in drills. */
  readonly exercise?: (simulation: Simulation) => Promise<string[]>
}

const THREE = ['alpha', 'bravo', 'charlie'] as const

/** Small limits, so that a body of tens of KiB is split into many chunks that network faults can hit. */
const SMALL_CHUNKS = {
  fromBytes: 12_000,
  chunkBytes: 1500,
  windowBytes: 12_000,
  freeBytes: 6000,
  againMs: 60,
  stalledMs: 3000,
}

/** All kinds of faults except clock skew. */
const BASIC_FAULTS = ['partition', 'cut', 'crash', 'stop', 'pause', 'stall', 'weather'] as const

/**
 * The inclusive ranges of the "storm" network, taken from TigerBeetle's simulator (VOPR). The mean delay is
 * in milliseconds; the others are fractions of all messages. `reorder` is our addition: in VOPR, any message
 * may be reordered.
 */
export const STORM_RANGES = {
  meanDelayMs: [30, 100],
  loss: [0, 0.3],
  duplicate: [0, 0.5],
  reorder: [0, 0.5],
} as const

/** Returns random network conditions for "storm". Delays are uniform in a random range around the mean. */
export function drawStorm(random: Random): LinkFaults {
  const { meanDelayMs, loss, duplicate, reorder } = STORM_RANGES
  const meanMs = meanDelayMs[0] + random.below(meanDelayMs[1] - meanDelayMs[0] + 1)
  const shortestMs = random.below(meanMs + 1)
  const share = ([least, most]: readonly [number, number]): number =>
    least + ((most - least) * random.below(101)) / 100
  return {
    delayMs: [shortestMs, 2 * meanMs - shortestMs],
    loss: share(loss),
    duplicate: share(duplicate),
    reorder: share(reorder),
  }
}

/** All scenarios by name. */
export const SCENARIOS = {
  /** Three nodes under 20 % loss and duplication. */
  lossy: {
    nodes: THREE,
    network: { ...CALM, loss: 0.2, duplicate: 0.2 },
    fireMs: 60_000,
    faultKinds: [],
    workload: {},
    healMs: 10_000,
  },
  /** Three nodes under 10 % loss, 20 % duplication and 30 % reordering. */
  shuffled: {
    nodes: THREE,
    network: { delayMs: [1, 40], loss: 0.1, duplicate: 0.2, reorder: 0.3 },
    fireMs: 60_000,
    faultKinds: [],
    workload: {},
    healMs: 10_000,
  },
  /** Partitions, one-way cuts, crashes, restarts, pauses, stalls and periods of network degradation. */
  trouble: {
    nodes: THREE,
    network: { ...CALM, loss: 0.02, duplicate: 0.02, reorder: 0.02 },
    fireMs: 60_000,
    faultKinds: BASIC_FAULTS,
    workload: {},
    healMs: 15_000,
  },
  /** The faults of `trouble`, with large bodies and small connection buffers. */
  narrow: {
    nodes: THREE,
    network: CALM,
    queueBytes: 100_000,
    fireMs: 20_000,
    faultKinds: BASIC_FAULTS,
    workload: { everyMs: 600, larges: 0.5, maxBodyBytes: 300_000, burst: 10, maxAnswerBytes: 300_000 },
    pace: { ...SMALL_CHUNKS, fromBytes: 100_000, chunkBytes: 20_000, windowBytes: 80_000, freeBytes: 40_000 },
    healMs: 15_000,
  },
  /** Bursts of requests with large replies, small buffers and no faults. Every request must be answered. */
  crowded: {
    nodes: THREE,
    network: CALM,
    queueBytes: 1_000_000,
    fireMs: 6000,
    faultKinds: [],
    workload: {
      everyMs: 1500,
      timeoutMs: 5000,
      maxTakeMs: 50,
      aborts: 0,
      chains: 0,
      burst: 60,
      maxAnswerBytes: 600_000,
    },
    pace: {
      ...SMALL_CHUNKS,
      fromBytes: 400_000,
      chunkBytes: 40_000,
      windowBytes: 160_000,
      freeBytes: 80_000,
    },
    healMs: 15_000,
    isPeaceful: true,
  },
  /** Like `trouble`, with five nodes. */
  havoc: {
    nodes: [...THREE, 'delta', 'echo'],
    network: { ...CALM, loss: 0.02, duplicate: 0.02, reorder: 0.02 },
    fireMs: 30_000,
    faultKinds: BASIC_FAULTS,
    workload: { everyMs: 400 },
    healMs: 15_000,
  },
  /** Like `trouble`, with five nodes and more loss. */
  neighbours: {
    nodes: [...THREE, 'delta', 'echo'],
    network: { ...CALM, loss: 0.05, duplicate: 0.05, reorder: 0.02 },
    fireMs: 30_000,
    faultKinds: BASIC_FAULTS,
    workload: {},
    healMs: 15_000,
  },
  /** Like `trouble`, with clock skew and in secure mode: connections authenticate despite message loss. */
  guarded: {
    nodes: [...THREE, 'delta'],
    network: { ...CALM, loss: 0.05, duplicate: 0.05, reorder: 0.05 },
    secure: true,
    fireMs: 30_000,
    faultKinds: [...BASIC_FAULTS, 'skew'],
    workload: {},
    healMs: 15_000,
  },
  /** The faults of `trouble` plus clock skew, on a slow, lossy, duplicating network in the ranges of VOPR. */
  storm: {
    nodes: THREE,
    network: drawStorm,
    fireMs: 40_000,
    faultKinds: [...BASIC_FAULTS, 'skew'],
    workload: { everyMs: 300, timeoutMs: 800 },
    healMs: 15_000,
  },
  /** A short phase without faults, then more calls than a link can carry. Checks the goodput. */
  overload: {
    nodes: THREE,
    network: CALM,
    fireMs: 8000,
    faultKinds: [],
    workload: {},
    healMs: 3000,
    exercise: overload,
  },
  /** Partitions, pauses and stalls, then a node with a new name takes over the port of a killed one. */
  replaced: {
    nodes: [...THREE, 'delta'],
    seeds: THREE,
    network: CALM,
    fireMs: 10_000,
    faultKinds: ['partition', 'pause', 'stall'],
    workload: {},
    healMs: 10_000,
    exercise: replace,
  },
} satisfies { readonly [name: string]: Scenario }

export type ScenarioName = keyof typeof SCENARIOS

/** The result of running a scenario. */
export interface Verdict {
  readonly scenario: ScenarioName
  readonly seed: number
  /** One message per failure; empty if the scenario passed. */
  readonly faults: readonly string[]
  readonly simulation: Simulation
  /** The number of operations that the workload started. */
  readonly operations: number
  /** How many of the operations were requests. `executions` counts the handler runs of all operations. */
  readonly requests: number
  readonly executions: number
}

/** Runs a scenario with a seed. Never rejects: thrown errors are reported in the result's `faults`. */
export async function runScenario(
  name: ScenarioName,
  seed: number,
  { build = { simulate }, ...parts } = {},
): Promise<Verdict> {
  const scenario: Scenario = SCENARIOS[name]
  const { nodes, workload: options, queueBytes = DEFAULT_QUEUE_BYTES } = scenario
  const { pace = SMALL_CHUNKS, secure = false, seeds, exercise = drill } = scenario
  const network =
    typeof scenario.network === 'function'
      ? scenario.network(randomFor(seed, 'conditions'))
      : scenario.network
  const workload = new Workload({ seed, ...options })
  const { setup } = workload
  const simulation = await build.simulate({
    ...parts,
    seed,
    nodes,
    ...(seeds && { seeds }),
    network,
    queueBytes,
    pace,
    secure,
    setup,
  })
  const faults: string[] = []
  try {
    // The workload addresses peers by name, so nodes that start from seeds must discover them first.
    if (seeds !== undefined) await simulation.run(2000)
    await runWorkload({ ...scenario, network }, simulation, workload)
    // The exercise is stricter than the checkers, so it runs only if all of them passed.
    const failures = judge(workload.history(simulation)).length === 0 ? await exercise(simulation) : []
    await simulation.close()
    // Exclude any node that the exercise added, because it took no part in the workload.
    const history = { ...workload.history(simulation), names: nodes }
    faults.push(...judge(history), ...(scenario.isPeaceful ? allEndWell(history) : []), ...failures)
  } catch (error) {
    faults.push(textOfThrown(error))
  }
  faults.push(...simulation.errors.map((line) => `a node logged an error at ${line}`))
  if (secure) faults.push(...falseAlarms(simulation.trace))
  const { entries } = workload.history(simulation)
  const asked = entries.filter((entry) => entry.kind === 'asked')
  const requests = asked.filter(({ operation }) => operation === 'request').length
  const executions = entries.filter(({ kind }) => kind === 'handled').length
  return { scenario: name, seed, faults, simulation, operations: asked.length, requests, executions }
}

/** All nodes in a scenario have valid credentials, so every `security:refused` event is a failure. */
function falseAlarms(trace: readonly string[]): string[] {
  const alarms = trace.filter((line) => line.includes(' event security:refused '))
  return alarms.map((line) => `an honest node was refused at ${line}`)
}

/** Formats the result of a failed scenario as a test failure message, with the command to replay it. */
export function describeVerdict(verdict: Verdict): string {
  const { scenario, seed, faults } = verdict
  const lines = faults.slice(0, 10).map((failure) => `  - ${failure}`)
  if (faults.length > lines.length) lines.push(`  ... and ${faults.length - lines.length} more`)
  return [
    `Scenario "${scenario}" failed with seed ${seed}:`,
    ...lines,
    `Replay it: npm run soak -- simulator --only ${scenario} --seed ${seed} --trace`,
  ].join('\n')
}

/** Runs the fault phase and the recovery phase, then records the nodes' final state for the checkers. */
async function runWorkload(
  scenario: Scenario & { readonly network: LinkFaults },
  simulation: Simulation,
  workload: Workload,
): Promise<void> {
  const { nodes, network, fireMs, faultKinds, healMs } = scenario
  workload.start(simulation, fireMs)
  const untilMs = simulation.now + fireMs
  if (faultKinds.length > 0) {
    const plan = planFaults(randomFor(simulation.seed, 'faults'), {
      names: nodes,
      fromMs: simulation.now,
      untilMs,
      kinds: faultKinds,
    })
    unleash(simulation, plan, network)
  }
  await simulation.run(fireMs)
  simulation.setFaults(CALM)
  simulation.heal()
  await simulation.run(healMs)
  workload.look(simulation)
}
