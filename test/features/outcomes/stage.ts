/**
 * The mesh of the table of outcomes, and its moments. "worker" handles, subscribes and serves the store and the
 * jobs. "seed" is the only seed of all nodes, and the node of the client.
 */

import { simulate } from '../../../src/sim/index.ts'

export const MAX_BODY = 5 * 1024 * 1024
/** The body of the operation under test, unless the odd value is the body. */
export const FIRST = 'first'

/** Reads all items, and returns the first. */
export async function first(items) {
  const all = []
  for await (const item of items) all.push(item)
  return all[0]
}

/** `react` is what the handlers do with FIRST. They return any other body. */
export async function startStage(seed, role, react) {
  const stage = { role, seen: [], gaps: [], sim: undefined, actors: 0, actorName: '' }
  const run = (name, kind) => (value) => {
    stage.seen.push({ name, kind, value })
    return value === FIRST ? react() : 'done'
  }
  const setup = (node, name) => {
    for (const verb of ['everywhere', 'message']) node.handle(verb, run(name, verb))
    if (name !== 'worker') return
    const onGap = (gap) => void stage.gaps.push(gap)
    node.handle('work', run(name, 'work'))
    node.handle('hold', () => stage.sim.sleep(500, name))
    node.handle('items', async function* (body) {
      yield run(name, 'items')(body)
    })
    node.handle('upload', async (_, { input }) => {
      return run(name, 'upload')(await first(input))
    })
    void node.subscribe('news/#', run(name, 'news'), { onGap })
    void node.subscribe('orders', run(name, 'orders'), { group: 'billing', onGap })
  }
  stage.sim = await simulate({
    seed,
    nodes: ['seed', 'worker'],
    seeds: ['seed'],
    store: ['worker'],
    jobs: ['worker'],
    setup,
    wrapProcess: (_, settings, world) => [{ ...settings, maxBodyBytes: MAX_BODY }, world],
  })
  await stage.sim.run(6000)
  return stage
}

/** Starts the node or client that acts. No time passes, so it has not connected yet. */
export function startActor(stage, node = 'seed') {
  stage.actors += 1
  if (stage.role === 'client') return stage.sim.client({ seeds: [node] })
  return stage.sim.add(`actor-${stage.actors}`)
}

async function startFormed(stage) {
  const actor = await startActor(stage)
  await stage.sim.run(3000)
  return actor
}

/**
 * `begin` returns the actor right before its operation, and `heal` makes the mesh whole again. `mustWork` says
 * that the mesh is healthy, so that an error is a fault too. `isAway` says that the worker's process ends.
 */
export const MOMENTS = {
  'in a formed mesh': { begin: startFormed, mustWork: true },
  'in the first line': { begin: startActor, mustWork: true },
  'through a node that has just started': {
    roles: ['client'],
    mustWork: true,
    async begin(stage) {
      await stage.sim.add('new')
      return startActor(stage, 'new')
    },
  },
  'while the only seed is down': {
    isCutOff: true,
    begin(stage) {
      stage.sim.crash('seed')
      return startActor(stage)
    },
    heal: ({ sim }) => sim.restart('seed'),
  },
  'while the receiver is closing': {
    isAway: true,
    async begin(stage) {
      const { sim } = stage
      const actor = await startFormed(stage)
      void sim.node('seed').call('hold')
      await sim.run(50)
      stage.closed = sim.node('worker').close()
      return actor
    },
    async heal({ sim, closed }) {
      await sim.settle(closed)
      await sim.stop('worker')
      await sim.restart('worker')
    },
  },
  'when the receiver has just restarted': {
    isAway: true,
    async begin(stage) {
      const actor = await startFormed(stage)
      stage.sim.crash('worker')
      await stage.sim.restart('worker')
      return actor
    },
  },
  'immediately before close()': { begin: startFormed, closes: true },
  'between startup and an immediate close()': { begin: startActor, closes: true },
}
