/** The scenarios of `zmqnet/sim`: faults, recovery, and then the checkers of the core. */

import { writeFileSync } from 'node:fs'
import { runScenario, SCENARIOS } from '../../sim/scenarios/scenarios.ts'
import { judgedOptions } from '../quiet.ts'
import { below, scenarioOf } from '../subject.ts'

export async function play(plan) {
  const { name } = scenarioOf(SCENARIOS, plan)
  const { faults, simulation, operations, executions } = await runScenario(name, plan.seed, judgedOptions({}))
  if (process.env.ZMQNET_TRACE) writeFileSync(process.env.ZMQNET_TRACE, simulation.trace.join('\n'))
  const counts = { operations, 'runs of handlers': executions }
  return { findings: faults.map((text) => `${name}: ${text}`), counts }
}

export const shortfalls = (counts) => below(counts, { 'runs of handlers': 100 })
