/**
 * Tasks that the mesh keeps running: on as many nodes as wanted, also when nodes come, leave, die or are cut
 * off.
 */

import test from 'ava'
import type { Node, RunOptions } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

const NODES = ['alpha', 'bravo', 'charlie', 'delta']

/** A mesh whose nodes can all run one task; and who runs it now. */
async function meshWith(options: RunOptions, seed = 1) {
  const running = new Set<string>()
  /** How many nodes ran it each time when one of them had just stopped. */
  const left: number[] = []
  const setup = (node: Node, name: string): void => {
    node.setLabels({ zone: name < 'c' ? 'a' : 'b' })
    running.delete(name)
    node.run(
      'feed',
      (signal) => {
        running.add(name)
        signal.addEventListener('abort', () => {
          running.delete(name)
          left.push(running.size)
        })
      },
      options,
    )
  }
  const sim = await simulate({ nodes: NODES, seed, setup })
  const crash = (name: string): void => {
    sim.crash(name)
    running.delete(name)
  }
  return { sim, running, left, crash }
}

test('V5: a task runs on "copies" nodes, and moves to another when one crashes or leaves', async (t) => {
  for (const [copies, seed] of [
    [1, 1],
    [1, 2],
    [1, 3],
    [2, 4],
  ] as const) {
    const { sim, running, left, crash } = await meshWith({ copies }, seed)
    await sim.run(5000)
    t.is(running.size, copies)
    const [first = ''] = running
    crash(first)
    await sim.run(10_000)
    t.is(running.size, copies)
    const [second = ''] = running
    await sim.stop(second)
    t.false(running.has(second))
    await sim.run(5000)
    t.is(running.size, copies)
    sim.launch(first)
    sim.launch(second)
    // The former nodes take the task back. It never stops meanwhile.
    left.length = 0
    await sim.run(10_000)
    t.true(left.length > 0 && left.every((count) => count >= copies), left.join())
    t.is(running.size, copies)
    t.true(running.has(first))
    await sim.close()
    t.is(running.size, 0)
  }
})

test('V5: a task runs only on nodes with the labels in "where"', async (t) => {
  const { sim, running, crash } = await meshWith({ copies: 4, where: { zone: 'a' } })
  await sim.run(5000)
  t.deepEqual([...running].sort(), ['alpha', 'bravo'])
  const events: string[] = []
  sim.node('delta').on('service:missing', ({ verb, text }) => events.push(`${verb} is missing: ${text}`))
  sim.node('delta').on('service:available', ({ verb }) => events.push(`${verb} is available`))
  crash('alpha')
  crash('bravo')
  await sim.run(10_000)
  t.deepEqual([...running], [])
  t.deepEqual(events, ['feed is missing: no member that can run it has the labels {"zone":"a"}'])
  sim.launch('alpha')
  await sim.run(5000)
  t.deepEqual([...running], ['alpha'])
  t.is(events[1], 'feed is available')
  await sim.close()
})

test('a node emits service:missing if no member has the labels that its task requires', async (t) => {
  const events: string[] = []
  const setup = (node: Node): void => {
    node.on('service:missing', ({ verb }) => events.push(verb))
    node.run('feed', () => {}, { where: { zone: 'a' } })
  }
  const sim = await simulate({ nodes: ['alpha'], seed: 1, setup })
  await sim.run(20_000)
  t.deepEqual(events, ['feed'])
  await sim.close()
})

test('V5: each side of a partition runs its own copy of a task, and one copy remains after healing', async (t) => {
  const { sim, running } = await meshWith({})
  await sim.run(5000)
  sim.partition(['alpha', 'bravo'], ['charlie', 'delta'])
  await sim.run(15_000)
  t.is([...running].filter((name) => name < 'c').length, 1)
  t.is(running.size, 2)
  sim.heal()
  await sim.run(15_000)
  t.is(running.size, 1)
  await sim.close()
})

test('V5: a task that throws restarts with exponential backoff, starting at 1 s', async (t) => {
  const starts: number[] = []
  const failures: string[] = []
  const setup = (node: Node): void => {
    node.on('handler:failed', ({ verb, messageKind, error }) =>
      failures.push(`${messageKind} ${verb}: ${error}`),
    )
    node.run('feed', async () => {
      starts.push(sim.now)
      throw new Error('no feed')
    })
  }
  const sim = await simulate({ nodes: ['alpha'], seed: 1, setup })
  await sim.run(20_000)
  const pauses = starts.slice(1).map((at, index) => Math.round((at - (starts[index] ?? 0)) / 1000))
  t.deepEqual(pauses, [1, 2, 4, 8])
  t.is(failures[0], 'task feed: Error: no feed')
  t.throws(() => sim.node('alpha').run('feed', () => {}), { message: /this node has a task of this name/ })
  t.throws(() => sim.node('alpha').run('x', () => {}, { copies: 0 }), {
    message: /"copies" must be a whole number from 1/,
  })
  t.throws(() => sim.node('alpha').run('x', 5 as never), { message: /the task must be a function/ })
  await sim.close()
})

test('run() throws for invalid options, and other tasks still run', async (t) => {
  const sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const node = sim.node('alpha')
  for (const where of [null, 'a', ['a', 5], { zone: 5 }])
    t.throws(() => node.run('first', () => {}, { where } as never), {
      message: /"where" must have a string for each/,
    })
  t.throws(() => node.run('first', () => {}, null as never), {
    message: /the options must be an object; found null/,
  })
  let runs = 0
  node.run('second', () => {
    runs += 1
  })
  await sim.run(5000)
  t.is(runs, 1)
  await sim.close()
})
