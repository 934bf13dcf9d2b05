/**
 * Calls that name no peer, in the simulator: who gets the work, what happens when members are full, gone or
 * missing, and what the caller learns.
 */

import test from 'ava'
import type { Node, ZmqnetError } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

const WORKERS = ['worker-1', 'worker-2', 'worker-3']
/** How long the work of most tests takes, in simulated time. */
const WORK_MS = 100
const SHORT_WORK_MS = 20
const LONG_WORK_MS = 2000

/** The error that a promise rejects with, as its code and outcome. */
async function fateOf(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    (value) => `resolved with ${value}`,
    ({ code, outcome, message }: ZmqnetError) => `${code} ${outcome}: ${message}`,
  )
}

test('V2: calls without "to" are spread over all members that handle the verb, including the caller', async (t) => {
  const setup = (node: Node): void => node.handle('who', () => node.name)
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const calls = Array.from({ length: 20 }, () => sim.node('alpha').call('who'))
  t.deepEqual([...new Set(await sim.settle(Promise.all(calls)))].sort(), ['alpha', 'bravo'])
  t.is(await sim.settle(sim.node('alpha').call('who', undefined, { to: 'alpha' })), 'alpha')
})

test('V2: load balancing over four fast workers and a slow one reaches 90% of the ideal throughput', async (t) => {
  const workMs: Record<string, number> = { fast1: 20, fast2: 20, fast3: 20, fast4: 20, slow: 300 }
  for (const concurrency of [4, undefined]) {
    const setup = (node: Node, name: string): void => {
      const ms = workMs[name]
      const options = concurrency === undefined ? {} : { concurrency }
      if (ms !== undefined) node.handle('work', () => sim.sleep(ms, name), options)
    }
    const network = { delayMs: [0, 0] as const }
    const nodes = ['caller', ...Object.keys(workMs)]
    const sim = await simulate({ nodes, seed: 1, setup, network })
    await sim.run(1000)
    let done = 0
    const workOn = async (): Promise<void> => {
      for (;;) {
        await sim.node('caller').call('work')
        done += 1
      }
    }
    for (let index = 0; index < 16; index += 1) void workOn().catch(() => {})
    await sim.run(10_000)
    const ideal = (10_000 / 20) * 16
    t.true(done >= 0.9 * ideal, `concurrency ${concurrency}: ${done} of ${ideal}`)
    await sim.close()
  }
})

test('V2: calls beyond the total concurrency of the workers are queued and start in order', async (t) => {
  const started: number[] = []
  let running = 0
  let most = 0
  const work = async (job: number): Promise<number> => {
    started.push(job)
    running += 1
    most = Math.max(most, running)
    await sim.sleep(WORK_MS)
    running -= 1
    return job
  }
  const setup = (node: Node, name: string): void => {
    if (name !== 'alpha') node.handle('work', work, { concurrency: 2 })
  }
  const sim = await simulate({ nodes: ['alpha', ...WORKERS], seed: 3, setup })
  await sim.run(1000)
  const jobs = Array.from({ length: 60 }, (_, job) => job)
  t.deepEqual(await sim.settle(Promise.all(jobs.map((job) => sim.node('alpha').call('work', job)))), jobs)
  t.is(most, 6)
  t.is(started.length, 60)
  // Six run at the same time, and the network may change their order.
  const disorder = started.filter((job, index) => Math.abs(job - index) > 5)
  t.deepEqual(disorder, [])
  await sim.close()
})

test('V2: an occasional caller is served promptly while another caller saturates the worker', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'worker') node.handle('work', () => sim.sleep(SHORT_WORK_MS, name), { concurrency: 1 })
  }
  // With a larger variance, a call would reach the worker between two others by luck.
  const network = { delayMs: [1, 1] as const }
  const sim = await simulate({ nodes: ['batch', 'web', 'worker'], seed: 1, setup, network })
  await sim.run(1000)
  for (let job = 0; job < 400; job += 1)
    void sim
      .node('batch')
      .call('work')
      .catch(() => {})
  await sim.run(500)
  for (let request = 0; request < 10; request += 1) {
    const startedAt = sim.now
    await sim.settle(sim.node('web').call('work'))
    t.true(sim.now - startedAt < 400, `a call took ${sim.now - startedAt} ms`)
  }
  await sim.close()
})

test('V2: a call with "to" fails with OVERLOADED at the worker\'s concurrency limit, but a send is queued', async (t) => {
  let runs = 0
  const setup = (node: Node, name: string): void => {
    if (name !== 'bravo') return
    const work = (): Promise<void> => {
      runs += 1
      return sim.sleep(WORK_MS)
    }
    node.handle('work', work, { concurrency: 1 })
  }
  const sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const alpha = sim.node('alpha')
  const fates = Promise.all([1, 2].map((job) => fateOf(alpha.call('work', job, { to: 'bravo' }))))
  t.deepEqual((await sim.settle(fates)).sort(), [
    'OVERLOADED rejected: Cannot call "work" on "bravo": It runs at most 1 calls of "work" at a time; try again, or leave out "to"',
    'resolved with undefined',
  ])
  t.is(runs, 1)
  // One-way messages wait, because nobody would learn that they were refused.
  await sim.settle(Promise.all([1, 2, 3].map((job) => alpha.send('work', job, { to: 'bravo' }))))
  await sim.run(1000)
  t.is(runs, 4)
  await sim.close()
})

test('V3: if no member handles the verb, a call fails after "wait" with NO_PROVIDER and the reason', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('work', () => 'done')
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const alpha = sim.node('alpha')
  const startedAt = sim.now
  const fate = await sim.settle(fateOf(alpha.call('wrok', 1)))
  t.is(
    fate,
    'NO_PROVIDER not-sent: Cannot call "wrok": no member handles it; start one, or allow more time with "wait"',
  )
  t.is(sim.now - startedAt, 1000)
  sim.crash('bravo')
  await sim.run(5000)
  t.regex(await sim.settle(fateOf(alpha.call('work', 1))), /NO_PROVIDER .* "bravo" handles it, but is dead/)
  const late = alpha.call('work', 1, { wait: 10_000 })
  await sim.run(2000)
  await sim.restart('bravo')
  t.is(await sim.settle(late), 'done')
})

test('V3: OVERLOADED names an unresponsive worker, and does not advise starting more workers', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('work', () => 'done', { concurrency: 1 })
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  sim.stall('bravo', 30_000)
  void fateOf(sim.node('alpha').call('work', 1, { timeout: 60_000 }))
  for (const deadline of [3000, 12_000])
    t.regex(
      await sim.settle(fateOf(sim.node('alpha').call('work', 2, { deadline }))),
      /OVERLOADED not-sent: .* is full; "bravo" does not answer: its process is stopped, .*; resume or/,
    )
})

test('V3: a queued call fails with OVERLOADED at its deadline, ABORTED on its signal, and CLOSED on close()', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('work', () => new Promise(() => {}), { concurrency: 1 })
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const alpha = sim.node('alpha')
  const endless = fateOf(alpha.call('work', 1))
  await sim.run(100)
  const startedAt = sim.now
  t.regex(
    await sim.settle(fateOf(alpha.call('work', 2, { deadline: 500 }))),
    /OVERLOADED not-sent: .* is full; start more/,
  )
  t.is(sim.now - startedAt, 500)
  const aborting = new AbortController()
  const aborted = fateOf(alpha.call('work', 3, { signal: aborting.signal }))
  await sim.run(100)
  aborting.abort()
  t.regex(await sim.settle(aborted), /^ABORTED not-sent/)
  const waiting = fateOf(alpha.call('work', 4))
  await sim.run(100)
  await sim.settle(alpha.close({ drain: 1000 }))
  t.regex(await sim.settle(waiting), /^CLOSED not-sent/)
  t.regex(await sim.settle(endless), /^CLOSED unknown/)
})

test('V3: an idempotent call fails with CLOSED if its worker dies while the caller is closing', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('work', () => new Promise(() => {}))
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const fate = fateOf(sim.node('alpha').call('work', 1, { idempotent: true, timeout: 60_000 }))
  await sim.run(100)
  void sim.node('alpha').close({ drain: 20_000 })
  sim.crash('bravo')
  t.regex(await sim.settle(fate, 10_000), /^CLOSED unknown/)
})

test('V2: a restarted worker gets the queued calls as soon as its link reopens', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('work', () => sim.sleep(WORK_MS, name), { concurrency: 2 })
  }
  const sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  await sim.run(1000)
  const options = { idempotent: true, timeout: 60_000, wait: 60_000 }
  const jobs = Promise.all(Array.from({ length: 8 }, () => sim.node('alpha').call('work', 1, options)))
  await sim.run(150)
  sim.crash('bravo')
  await sim.run(5000)
  await sim.restart('bravo')
  await sim.runUntil(() => sim.node('alpha').peers()[0]?.link === 'open', 5000)
  const backAt = sim.now
  await sim.settle(jobs)
  t.true(sim.now - backAt < 500, `it took ${sim.now - backAt} ms`)
  await sim.close()
})

test('V2: a worker that is stalled, partitioned or closing gets no new calls', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'alpha') return
    node.handle('who', () => name)
    node.handle('long', () => sim.sleep(LONG_WORK_MS, name))
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'charlie'], seed: 1, setup })
  await sim.run(1000)
  const alpha = sim.node('alpha')
  const whoWorks = async (): Promise<string[]> => {
    const calls = Array.from({ length: 20 }, () => alpha.call('who'))
    return [...new Set(await sim.settle(Promise.all(calls), 1000))].sort()
  }
  t.deepEqual(await whoWorks(), ['bravo', 'charlie'])
  sim.stall('bravo', 10_000)
  await sim.run(5000)
  t.deepEqual(await whoWorks(), ['charlie'], 'bravo stands still')
  await sim.run(10_000)
  t.deepEqual(await whoWorks(), ['bravo', 'charlie'])
  sim.partition(['alpha', 'charlie'], ['bravo'])
  await sim.run(2000)
  t.deepEqual(await whoWorks(), ['charlie'], 'bravo is cut off')
  sim.heal()
  await sim.run(10_000)
  t.deepEqual(await whoWorks(), ['bravo', 'charlie'])
  const long = alpha.call('long', 1, { to: 'bravo' })
  await sim.run(100)
  void sim.node('bravo').close({ drain: 5000 })
  await sim.run(100)
  t.deepEqual(await whoWorks(), ['charlie'], 'bravo closes')
  await sim.settle(long)
})
