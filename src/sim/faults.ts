/**
 * Generates a fault plan from a seed: partitions, cuts, crashes, pauses, stalls, clock skew and network
 * degradation. Every fault has a limited duration. The plan is plain data, so it can be read, tested and
 * replayed; `unleash` applies it to a simulation. After the last fault, the mesh must recover by itself.
 */

import type { Random } from '../base/random.ts'
import type { LinkFaults } from './network/conditions.ts'
import type { Simulation } from './simulate.ts'
import type { ClockSkew } from './time/clock.ts'

/** One fault. It begins at `atMs` and lasts for `forMs`, in virtual milliseconds. */
export type Fault = FaultTime &
  (
    | { readonly kind: 'partition'; readonly some: readonly string[]; readonly others: readonly string[] }
    | { readonly kind: 'cut'; readonly from: string; readonly to: string }
    | { readonly kind: 'crash'; readonly name: string }
    | { readonly kind: 'stop'; readonly name: string }
    | { readonly kind: 'pause'; readonly name: string }
    | { readonly kind: 'stall'; readonly name: string }
    | { readonly kind: 'weather'; readonly faults: LinkFaults }
    | { readonly kind: 'skew'; readonly name: string; readonly skew: ClockSkew }
  )

/**
 * The kinds of faults, with the durations that `planFaults` chooses:
 *
 * `partition`, 50 to 8000 ms: two random groups cannot reach each other.
 *
 * `cut`, 50 to 8000 ms: one direction between two nodes is cut.
 *
 * `crash`, 1 to 5000 ms: a process is killed, and restarted after that time.
 *
 * `stop`, 1 to 3000 ms: a node shuts down gracefully, and is restarted after that time.
 *
 * `pause`, 20 to 5000 ms: a process is frozen, as by SIGSTOP.
 *
 * `stall`, 20 to 4000 ms: an event loop is blocked.
 *
 * `weather`, 200 to 5000 ms: messages take 1 to 300 ms, and 0 to 39 % are lost, duplicated or reordered.
 *
 * `skew`, 200 to 15000 ms: the clocks of a node run up to 5 % slow or fast, and its wall clock is off by up
 * to 2 h. In one of four cases, its monotonic clock also jumps ahead by up to 2 s.
 */
export type FaultKind = Fault['kind']

interface FaultTime {
  /** The start of the fault, in virtual milliseconds. */
  readonly atMs: number
  /** Milliseconds until the repair, restart or resume. A `stop` lasts this long plus its drain time. */
  readonly forMs: number
}

/** All kinds of faults, with the range of their duration in milliseconds. */
export const FAULT_RANGES: { readonly [kind in FaultKind]: readonly [number, number] } = {
  partition: [50, 8000],
  cut: [50, 8000],
  crash: [1, 5000],
  stop: [1, 3000],
  pause: [20, 5000],
  stall: [20, 4000],
  weather: [200, 5000],
  skew: [200, 15_000],
}

/**
 * The ranges of clock skew. A rate error of 5 % is a hundred times that of a bad quartz crystal. The wall
 * clock is off by up to two hours, as after a manual change, with a wrong time zone, or after a long time
 * without a time server.
 */
export const SKEW_RANGES = {
  rate: [0.95, 1.05],
  wallAheadMs: [-7_200_000, 7_200_000],
  monotonicJumpMs: [0, 2000],
} as const

/** The options of `planFaults`. */
export interface FaultPlanOptions {
  readonly names: readonly string[]
  /** The first fault starts after this time, in virtual milliseconds. */
  readonly fromMs: number
  /** Every fault ends by this time. A node stopped in the last second may restart slightly later. */
  readonly untilMs: number
  /**
   * The mean time between the starts of two faults, in milliseconds. Default 2000, so that several faults
   * overlap.
   */
  readonly everyMs?: number
  /** The kinds of faults to choose from. Default: all. */
  readonly kinds?: readonly FaultKind[]
}

/**
 * Returns random faults of limited duration, sorted by start. The same random sequence gives the same plan.
 */
export function planFaults(random: Random, options: FaultPlanOptions): Fault[] {
  const { fromMs, untilMs, everyMs = 2000 } = options
  const kinds = options.kinds ?? (Object.keys(FAULT_RANGES) as FaultKind[])
  const faults: Fault[] = []
  let atMs = fromMs
  for (;;) {
    atMs += 1 + random.below(2 * everyMs)
    const kind = pick(random, kinds)
    const [shortest, longest] = FAULT_RANGES[kind]
    const forMs = Math.min(shortest + random.below(longest - shortest + 1), untilMs - atMs)
    if (forMs <= 0) return faults
    faults.push(randomFault(random, kind, { atMs, forMs }, options.names))
  }
}

/**
 * Schedules the faults of a plan. A crash, stop, pause or stall is skipped if its node is already down. After
 * a `weather` fault, the network conditions are reset to `calm`.
 */
export function unleash(simulation: Simulation, faults: readonly Fault[], calm: LinkFaults): void {
  for (const fault of faults)
    simulation.after(fault.atMs - simulation.now, () => inject(simulation, fault, calm))
}

function randomFault(random: Random, kind: FaultKind, time: FaultTime, names: readonly string[]): Fault {
  switch (kind) {
    case 'partition': {
      const alone = random.below(names.length)
      const some = names.filter((_, index) => index === alone || random.below(3) === 0)
      const others = names.filter((name) => !some.includes(name))
      return { ...time, kind, some, others }
    }
    case 'cut': {
      const from = pick(random, names)
      const to = pick(
        random,
        names.filter((name) => name !== from),
      )
      return { ...time, kind, from, to }
    }
    case 'weather': {
      const probability = (): number => random.below(40) / 100
      const delayMs = [1, 1 + random.below(300)] as const
      return {
        ...time,
        kind,
        faults: { delayMs, loss: probability(), duplicate: probability(), reorder: probability() },
      }
    }
    case 'skew':
      return { ...time, kind, name: pick(random, names), skew: randomSkew(random) }
    default:
      return { ...time, kind, name: pick(random, names) }
  }
}

/**
 * Returns a random clock rate and wall-clock offset. In one of four cases, the monotonic clock also jumps.
 */
function randomSkew(random: Random): ClockSkew {
  const { rate, wallAheadMs, monotonicJumpMs } = SKEW_RANGES
  return {
    rate: rate[0] + ((rate[1] - rate[0]) * random.below(1001)) / 1000,
    wallAheadMs: wallAheadMs[0] + random.below(wallAheadMs[1] - wallAheadMs[0] + 1),
    ...(random.below(4) === 0 ? { monotonicJumpMs: random.below(monotonicJumpMs[1] + 1) } : {}),
  }
}

function inject(simulation: Simulation, fault: Fault, calm: LinkFaults): void {
  const later = (task: () => void): void => simulation.after(fault.forMs, task)
  switch (fault.kind) {
    case 'partition': {
      const { some, others } = fault
      simulation.partition(some, others)
      later(() => simulation.unite(some, others))
      return
    }
    case 'cut':
      simulation.cut(fault.from, fault.to)
      later(() => simulation.mend(fault.from, fault.to))
      return
    case 'weather':
      simulation.setFaults(fault.faults)
      later(() => simulation.setFaults(calm))
      return
    case 'skew':
      simulation.skew(fault.name, fault.skew)
      later(() => simulation.skew(fault.name, { rate: 1, wallAheadMs: 0 }))
      return
    case 'stall':
      if (simulation.isUp(fault.name)) simulation.stall(fault.name, fault.forMs)
      return
    case 'pause':
      if (!simulation.isUp(fault.name)) return
      simulation.pause(fault.name)
      later(() => simulation.resume(fault.name))
      return
    case 'stop':
      if (!simulation.isUp(fault.name)) return
      void simulation.stop(fault.name).then(() => later(() => simulation.launch(fault.name)))
      return
    case 'crash':
      if (!simulation.isUp(fault.name)) return
      simulation.crash(fault.name)
      later(() => simulation.launch(fault.name))
  }
}

function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)] as T
}
