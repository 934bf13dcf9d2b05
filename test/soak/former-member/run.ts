/** The promise of a secure mesh to its valid members: a void peer gets nothing, and changes nothing. */

import { REFUSE_REASONS } from '../../../src/core/wire/messages.ts'
import { below, type Counts, named, scenarioOf, withFaultySeed } from '../subject.ts'
import { ALL_KINDS } from './forgeries.ts'
import { FORMER, NEWCOMER } from './invitations.ts'
import { PLANTS, withPlant } from './plants.ts'
import { SCENES } from './scenes.ts'
import { AFTERMATH_MS, Stage } from './stage.ts'

export function play(plan) {
  const { scenario } = scenarioOf(SCENES, plan)
  // No scene is free of faults: the former member misbehaves from the start.
  const playSeed = () => withFaultySeed(plan.seed, (run) => playScene(new Stage(run), scenario))
  return plan.plant ? withPlant(named(PLANTS, plan.plant), playSeed) : playSeed()
}

/** After the scene, the former member is void. Then come those who have it as their first seed. */
async function playScene(stage: Stage, scene) {
  await scene(stage)
  const { sim, checker } = stage
  await sim.run(AFTERMATH_MS)
  await stage.addNode(NEWCOMER)
  await stage.addClient([FORMER, 'bravo'])
  await stage.addClient([FORMER, 'charlie'], 'charlie')
  await stage.addStrandedClient()
  stage.dialAll()
  await sim.run(8000)
  await stage.finish()
  return { findings: checker.findings, counts: { ...checker.counts } }
}

/** What must have happened at least once in a run. */
const ATTEMPTS = [
  ...['listener', 'dialer', 'client'].flatMap((end) => ALL_KINDS.map((kind) => `${kind} at a ${end}`)),
  ...['dialer', 'client'].flatMap((end) => REFUSE_REASONS.map((reason) => `refuse "${reason}" at a ${end}`)),
  'links of a valid member',
  'calls that were open at the former member',
  'failed calls of a cornered client',
  ...['calls', 'messages', 'jobs'].flatMap((kind) => [
    `${kind} at the former member`,
    `${kind} after the transition`,
  ]),
]

export function shortfalls(counts: Counts, { only } = {}): string[] {
  // One scene alone lacks some of them.
  const missing = only === undefined ? ATTEMPTS.filter((name) => !counts[name]) : []
  const work = below(counts, {
    'answered calls of a founder': 60,
    'answered calls of a newcomer': 15,
    'answered calls of a client': 30,
    'calls that a stranded client kept to itself': 10,
    'messages from a dialer': 10,
    'messages from a listener': 10,
    views: 100,
  })
  return [...missing.map((name) => `no ${name}`), ...work]
}
