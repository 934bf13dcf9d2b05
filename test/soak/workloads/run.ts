/** One workload, in real processes or in the simulator. It prints each figure of a real one with its goal. */

import { below, scenarioOf, withSeed } from '../subject.ts'
import { WORKLOADS } from './list.ts'
import { runReal } from './real.ts'
import { runSimulated } from './simulated.ts'

const SIMULATED = Object.fromEntries(
  WORKLOADS.filter(({ seeds }) => seeds !== 0).map((one) => [one.name, one]),
)

export async function play(plan) {
  const { seed, part } = plan
  const workload = WORKLOADS.find(({ name }) => name === part) ?? scenarioOf(SIMULATED, plan).scenario
  const figures = await (part
    ? runReal(workload, seed)
    : withSeed(seed, (run) => runSimulated(workload, run)))
  for (const { what, value, goal = '' } of part ? figures : [])
    console.log(`  ${what.padEnd(44)} ${value.padEnd(8)} ${goal}`)
  const missed = figures.filter(({ isMet }) => !isMet)
  return {
    findings: missed.map(({ what, value, goal }) => `${workload.name}: ${what}: ${value}, not ${goal}`),
    counts: { 'seeds that met a goal of work': Number(figures.some(({ provesWork }) => provesWork)) },
  }
}

export const shortfalls = (counts) => below(counts, { 'seeds that met a goal of work': 1 })
