/** Plays the same simulations in two builds of `zmqnet/sim`, and finds where their traces part. */

import { runScenario, SCENARIOS } from '../sim/scenarios/scenarios.ts'

const NODES = ['alpha', 'bravo', 'charlie']
const ROUNDS = 30

/** Uses the features that the scenarios leave out, through a crash and a planned stop. */
async function playFeatures({ simulate }, seed: number) {
  const setup = (node) => {
    node.handle('square', (number) => number ** 2)
    node.handle('count', async function* () {
      yield* [1, 2, 3]
    })
    node.subscribe('orders', () => {}, { group: 'mail' }).catch(() => {})
  }
  const options = { seed, nodes: NODES, store: ['alpha'], jobs: ['alpha'], secure: seed % 2 === 0, setup }
  const sim = await simulate(options)
  const users = [sim.node('alpha'), await sim.client({ seeds: ['alpha'] })]
  for (let round = 0; round < ROUNDS; round += 1) {
    if (round === 10) sim.crash('bravo')
    if (round === 15) await sim.restart('bravo')
    if (round === 20) await sim.stop('charlie')
    for (const user of users)
      void Promise.allSettled([
        user.call('square', round),
        user.stream('count').next(),
        user.publish('orders', round, { retain: true }),
        user.store.lock('door', () => user.store.put('round', round)),
        user.jobs.add('square', round),
      ])
    await sim.run(500)
  }
  await sim.close()
  return sim
}

async function traceOf(build, name: string, seed: number): Promise<readonly string[]> {
  if (name === 'features') return (await playFeatures(build, seed)).trace
  return (await runScenario(name, seed, { build })).simulation.trace
}

export const RUNS = [...Object.keys(SCENARIOS), 'features']

/** Returns the number of lines that are equal, and the first two that differ, if any. */
export async function compareTraces(builds, name: string, seed: number) {
  const [one, other] = [await traceOf(builds[0], name, seed), await traceOf(builds[1], name, seed)]
  let lines = 0
  while (lines < one.length && one[lines] === other[lines]) lines += 1
  const isEqual = lines === one.length && lines === other.length
  return { lines, difference: isEqual ? undefined : [one, other].map((trace) => trace[lines] ?? '(the end)') }
}
