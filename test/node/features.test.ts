/**
 * What a feature above the node builds on: tasks on the node's clock, broadcasts to some peers, and verbs of
 * our own. The first test is the example of docs/internals/architecture.md.
 */

import test from 'ava'
import type { Node } from '../../src/index.ts'
import { answer, LongPoll } from '../../src/node/facades/calls.ts'
import { hostOf } from '../../src/node/host.ts'
import { simulate } from '../../src/sim/index.ts'
import { errorOf, LogLines, peersOf, startMesh, startNode } from '../support/mesh.ts'

/** Every node tells its load to all others each second; gives what this one knows of its peers. */
function shareLoad(node: Node, load: () => number): ReadonlyMap<string, number> {
  const loads = new Map<string, number>()
  hostOf(node).handleReserved('zmqnet.load', (value, { from }) => {
    loads.set(from, Number(value))
  })
  node.every(1000, () => node.broadcast('zmqnet.load', load()))
  node.on('peer:dead', ({ peer }) => loads.delete(peer))
  return loads
}

test('a feature built on every(), broadcast() and a reserved verb works in the simulator', async (t) => {
  const known: Record<string, ReadonlyMap<string, number>> = {}
  const setup = (node: Node): void => {
    known[node.name] = shareLoad(node, () => node.name.length)
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'mike'], seed: 1, setup })
  await sim.run(3000)
  t.deepEqual([...(known.alpha ?? [])].sort(), [
    ['bravo', 5],
    ['mike', 4],
  ])
  sim.crash('mike')
  await sim.run(10_000)
  t.deepEqual([...(known.alpha ?? [])], [['bravo', 5]])
})

test('node.every() keeps repeating a task that fails, until it is stopped or the node closes', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const alpha = sim.node('alpha')
  const runs = { good: 0, throws: 0, rejects: 0 }
  const stop = alpha.every(100, () => {
    runs.good += 1
  })
  alpha.every(100, () => {
    runs.throws += 1
    throw new Error('thrown')
  })
  alpha.every(100, async () => {
    runs.rejects += 1
    throw new Error('rejected')
  })
  await sim.run(1050)
  t.deepEqual(runs, { good: 10, throws: 10, rejects: 10 })
  // The same warning is not repeated.
  t.is(sim.trace.filter((line) => /a repeated task failed: Error: (thrown|rejected)/.test(line)).length, 2)
  stop()
  await sim.run(100)
  t.deepEqual(runs, { good: 10, throws: 11, rejects: 11 })
  await sim.settle(alpha.close())
  await sim.run(1000)
  t.deepEqual(runs, { good: 10, throws: 11, rejects: 11 })
  t.throws(() => alpha.every(0, () => {}), { message: /"ms" must be a number of milliseconds from 1/ })
  t.throws(() => alpha.every(1, 5 as never), { message: /the task must be a function; found 5/ })
})

test('oversized or invalid node metadata throws INVALID_ARGUMENT, and later valid updates still reach peers', async (t) => {
  const sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  t.teardown(() => sim.close())
  const alpha = sim.node('alpha')
  const refused = (act: () => void, message: RegExp): void => {
    t.throws(act, { name: 'ZmqnetError', code: 'INVALID_ARGUMENT', message })
  }
  const tooMuch = /at most 16384 are allowed\. Use fewer or shorter verbs, labels and announced values$/
  refused(() => alpha.announce('text', 'x'.repeat(17_000)), tooMuch)
  refused(() => alpha.announce('map', new Map()), /Map/)
  refused(() => alpha.setLabels({ rack: 5 as never }), /the labels are not strings$/)
  const verbs = Array.from({ length: 300 }, (_, index) => `${'x'.repeat(50)}${index}`)
  const handleAll = (): void => {
    for (const verb of verbs) alpha.handle(verb, () => verb, { concurrency: 2 })
  }
  refused(handleAll, tooMuch)
  refused(() => alpha.run('y'.repeat(17_000), () => {}), tooMuch)
  alpha.announce('text', 'short')
  await sim.run(1000)
  const { text, handles, concurrency, ...others } = sim.node('bravo').members()[1]?.announced ?? {}
  t.deepEqual([text, others], ['short', {}])
  t.true(handles.length > 100 && handles.length < 200, `${handles.length} verbs`)
  t.is(Object.keys(concurrency).length, handles.length)
})

test('broadcast() with { to: [...] } calls only those peers, and lists one that has left as missing', async (t) => {
  const { alpha, bravo, charlie, delta } = await startMesh(t, ['alpha', 'bravo', 'charlie', 'delta'])
  for (const node of [bravo, charlie, delta]) node.handle('who', () => node.name)
  const some = await alpha.broadcast('who', 1, { to: ['bravo', 'delta', 'bravo'] })
  t.like(some, { ok: true, expected: 2, missing: [] })
  t.deepEqual(some.acked.map(({ reply }) => reply).sort(), ['bravo', 'delta'])
  const left = new Promise((resolve) => alpha.on('peer:left', resolve))
  await delta.close()
  await left
  const without = await alpha.broadcast('who', 1, { to: ['bravo', 'delta'] })
  t.like(without, { ok: false, expected: 2, missing: [{ peer: 'delta', reason: 'dead' }] })
  t.like(await alpha.broadcast('who', 1, { to: [] }), { ok: true, expected: 0 })
  for (const [to, message] of [
    [['nobody'], /^Cannot broadcast "who" to "nobody": there is no such peer; the peers are bravo/],
    [['alpha'], /a broadcast goes to others/],
    ['bravo', /"to" must be a list of names; found the string "bravo"/],
  ] as const) {
    const error = await errorOf(t, alpha.broadcast('who', 1, { to: to as never }))
    t.is(error.code, 'INVALID_ARGUMENT')
    t.regex(error.message, message)
  }
})

test('a reserved zmqnet.* verb does not queue behind slow user handlers', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  let runs = 0
  bravo.handle('work', () => {
    runs += 1
    // Longer than handlers may run before the next calls wait.
    for (const end = performance.now() + 8; performance.now() < end; );
  })
  hostOf(bravo).handleReserved('zmqnet.runs', () => runs)
  // They leave in one frame, in this order.
  const works = Array.from({ length: 6 }, () => alpha.call('work', 1, { to: 'bravo', timeout: 20_000 }))
  const seen = await alpha.call('zmqnet.runs', 1, { to: 'bravo', timeout: 20_000 })
  t.true(seen < 6, `${seen} of 6 had run`)
  await Promise.all(works)
  t.is(runs, 6)
})

test('an error thrown by a node.every() task is logged as a warning', async (t) => {
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']), log })
  alpha.every(1, () => {
    throw new Error('my task is broken')
  })
  t.regex(await log.first(/repeated/), /^warn a repeated task failed: Error: my task is broken/)
})

test("a client can call a feature's reserved verbs that have forClients, also across a failover", async (t) => {
  const rung = []
  const setup = (node) => {
    const host = hostOf(node)
    const polls = new Map()
    const pollOf = (session) => {
      const onEnd = () => polls.delete(session)
      if (!polls.has(session))
        polls.set(session, new LongPoll(host, session, { answerMs: 5000, keepMs: 9000, onEnd }))
      return polls.get(session)
    }
    const ring = (body, { session }) =>
      answer(async () => {
        rung.push(body.length)
        pollOf(session).wake()
        return node.name
      })
    const listen = (_, { session }) =>
      answer(() =>
        pollOf(session)
          .wait()
          .then(() => node.name),
      )
    host.handleReserved('zmqnet.ring', ring, { forClients: true })
    host.handleReserved('zmqnet.listen', listen, { forClients: true })
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup })
  const { host } = await sim.client({ seeds: ['alpha'] })
  const ring = (bytes) =>
    host.ask({
      kind: 'ordered',
      verb: 'zmqnet.ring',
      body: Buffer.alloc(bytes),
      action: 'ring',
      queue: 'bell',
    })
  await sim.run(2000)
  const heard = host.ask({ kind: 'repeated', verb: 'zmqnet.listen', retryOn: () => true, isInner: true })
  await sim.run(100)
  sim.crash('alpha')
  await sim.run(2000)
  t.deepEqual(await sim.settle(Promise.all([ring(2 ** 20), ring(1), heard]), 1000), [
    'bravo',
    'bravo',
    'bravo',
  ])
  t.deepEqual(rung, [2 ** 20, 1])
  const error = await sim.settle(
    errorOf(t, host.ask({ kind: 'repeated', verb: 'zmqnet.knock', action: 'knock' })),
  )
  t.is(error.message, 'Cannot knock through "bravo": No handler for "zmqnet.knock"')
})
