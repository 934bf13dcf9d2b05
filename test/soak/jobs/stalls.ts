/** Judges what `jobs.status()` says of stalls: each stalled verb is reported, and none that moves. */

import type { Simulation } from '../../../src/sim/index.ts'
import type { Found } from './check.ts'
import { count, type History, type Reading, SCENE_VERB, type Story } from './history.ts'
import type { Programs } from './programs.ts'

/** The promise, and the allowance for skewed clocks and commits. */
const STALL_MS = 60_000
const SLACK_MS = 2000
const READ_EVERY_MS = 8000

/** Reads the status again and again at the first member that runs, as a dashboard does. */
export function keepReading(sim: Simulation, history: History, programs: Programs): void {
  const [{ readings }, { parties }] = [history, programs]
  const name = sim.names.find((each) => parties.has(each))
  const from = sim.now
  const note = ({ verbs, problem }) => problem ?? readings.push({ from, to: sim.now, verbs })
  const read = () => parties.get(name)?.jobs.status().then(note, String)
  if (name !== undefined) sim.after(0, read, name)
  sim.after(READ_EVERY_MS, () => keepReading(sim, history, programs))
}

export function* checkStalls(history: History): Found {
  const { readings, faults, wrongClock, stall } = history
  if (wrongClock !== undefined) return
  for (const reading of readings) {
    const at = `at ${reading.from} ms`
    for (const { verb, isStalled } of reading.verbs) {
      const isHealthy = faults.length === 0 && (stall?.cause === undefined || verb !== SCENE_VERB)
      if (
        isStalled &&
        (isHealthy || hasStarted(verb, reading.to - STALL_MS + SLACK_MS, reading.from, history))
      )
        yield ['stall', `reported "${verb}" as stalled ${at}`]
    }
    if (stall === undefined || !hasWaited(reading, history)) continue
    const own = reading.verbs.find(({ verb }) => verb === SCENE_VERB)
    if (stall.cause !== undefined && (!own?.isStalled || own.stallCause !== stall.cause))
      yield ['stall', `missed the stall by ${stall.cause} ${at}, and had ${JSON.stringify(own)}`]
    count(history, stall.cause === undefined ? 'long waits that were no stall' : 'stalls that were reported')
  }
}

/** Whether a job of the scene has surely been due for a minute, and none has started in that time. */
function hasWaited({ from, to }: Reading, history: History): boolean {
  const since = from - STALL_MS - SLACK_MS
  const waits = ({ verb, add, runs: [run] }: Story) =>
    verb === SCENE_VERB && add.to < since && !(run?.from < to + SLACK_MS)
  return history.stories.some(waits) && !hasStarted(SCENE_VERB, since, to, history)
}

function hasStarted(verb: string, from: number, to: number, { stories }: History): boolean {
  return stories.some(
    (each) => each.verb === verb && each.runs.some((run) => run.from > from && run.from < to),
  )
}
