/**
 * What becomes of jobs while workers crash and are cut off. A ledger outside of the mesh counts how often
 * each job ran, and compares that with what its caller learned.
 */

import { type Node, ZmqnetError } from '../../../src/index.ts'
import type { SeedRun } from '../../../src/sim/index.ts'
import { below, scenarioOf, withSeed } from '../subject.ts'

const WORKERS = ['worker-1', 'worker-2', 'worker-3', 'worker-4']
const SHORTEST_MS = 20
const CALM_AT = 20_000

/** Counts the outcomes, so that a test cannot pass because nothing went wrong. */
export interface Counts {
  done: number
  unknown: number
  again: number
}

/** Plays a farm whose workers crash each second. Gives what broke the promise. */
export async function playFarm({ simulate, random }: SeedRun, idempotent: boolean, counts: Counts) {
  const runs = new Map<number, number>()
  const ids = new Map<number, Set<string | undefined>>()
  const setup = (node: Node, name: string): void => {
    const work = async (job: number, { id }: { id: string | undefined }): Promise<number> => {
      runs.set(job, (runs.get(job) ?? 0) + 1)
      ids.set(job, (ids.get(job) ?? new Set()).add(id))
      await sim.sleep(SHORTEST_MS + random.below(200), name)
      return job
    }
    if (name !== 'caller') node.handle('work', work, { concurrency: 3 })
  }
  const sim = await simulate({ nodes: ['caller', ...WORKERS], setup, network: { loss: 0.02 } })
  await sim.run(1000)
  for (let at = 500; at < CALM_AT; at += 1000) {
    const name = WORKERS[random.below(WORKERS.length)] as string
    if (random.below(3) === 0) {
      sim.after(at, () => sim.partition(['caller'], [name]))
      sim.after(at + 900, () => sim.unite(['caller'], [name]))
    } else {
      sim.after(at, () => sim.crash(name))
      sim.after(at + 700, () => sim.launch(name))
    }
  }
  const faults: string[] = []
  const judge = (job: number, outcome: string): void => {
    const count = runs.get(job) ?? 0
    if (count > 1) counts.again += 1
    if (outcome === 'done') counts.done += 1
    if (outcome === 'unknown') counts.unknown += 1
    const isHonest =
      outcome === 'done' ? count >= 1 : outcome === 'unknown' || (outcome !== 'handled' && count === 0)
    if (!isHonest) faults.push(`job ${job} is ${outcome} and ran ${count} times`)
    if (!idempotent && count > 1) faults.push(`job ${job} ran ${count} times`)
    if (idempotent && outcome !== 'done') faults.push(`job ${job} is lost: ${outcome}`)
    if (idempotent && (ids.get(job)?.size ?? 1) > 1) faults.push(`job ${job} had several ids`)
  }
  let next = 0
  let open = 0
  const workOn = async (): Promise<void> => {
    while (sim.now < CALM_AT) {
      const job = next
      next += 1
      open += 1
      const call = sim.node('caller').call('work', job, { idempotent, timeout: 500, retries: 40 })
      const outcome = await call.then(
        (reply) => (reply === job ? 'done' : 'wrong'),
        (error) => (error instanceof ZmqnetError ? error.outcome : String(error)),
      )
      open -= 1
      judge(job, outcome)
    }
  }
  for (let index = 0; index < 16; index += 1) void workOn()
  await sim.run(CALM_AT + 60_000)
  if (open > 0) faults.push(`${open} jobs never ended`)
  return faults
}

export async function play(plan) {
  const counts = { done: 0, unknown: 0, again: 0 }
  const { scenario: idempotent } = scenarioOf({ once: false, idempotent: true }, plan)
  return { findings: await withSeed(plan.seed, (run) => playFarm(run, idempotent, counts)), counts }
}

export const shortfalls = (counts) => below(counts, { done: 700 })
