/**
 * A closing node admits callbacks that no stack trace shows, and the admission loses no unrelated call (E5).
 */

import { EventEmitter } from 'node:events'
import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

const WEB = { to: 'web' }
const DRAIN_MS = 3000
/** How long handlers work, in virtual time. */
const STEP_MS = 200
const SHORT_JOB_MS = 500
const LONG_JOB_MS = 4000

/** Each wrapper ends the async stack trace between a handler and its callback. */
const WRAPPERS = {
  'a promise queue': (work) => {
    const result = Promise.resolve().then(work)
    result.catch(() => {})
    return result
  },
  'a promise wrapper': (work) => new Promise((resolve, reject) => work().then((it) => resolve(it), reject)),
  'a timer': (work, sim) => new Promise((resolve) => sim.after(5, () => work().then((it) => resolve(it)))),
  'an event emitter': (work) =>
    new Promise((resolve) => {
      const events = new EventEmitter().on('done', resolve)
      events.on('work', async () => events.emit('done', await work())).emit('work')
    }),
}
const hidden = WRAPPERS['a promise queue']

const CALLBACKS = {
  call: (node) => node.call('note', 'back', WEB),
  send: (node) => node.send('note', 'back', WEB),
}

/** "web" has given a job to "worker", and has just begun to close. It starts again afterwards. */
async function closingWeb(t, job, options = {}) {
  const { drain = DRAIN_MS, isInHandler = true, to = 'worker', deadline = 60_000 } = options
  const notes = []
  let starts = 0
  const sim = await simulate({
    seed: 1,
    nodes: ['web', 'relay', 'worker'],
    store: ['relay'],
    setup(node, name) {
      if (name === 'relay') node.handle('job', () => hidden(() => node.call('job', 0, { to: 'worker' })))
      if (name === 'worker') node.handle('job', () => sim.sleep(STEP_MS, name).then(() => job(node, sim)))
      if (name !== 'web') return
      starts += 1
      const start = starts
      node.handle('note', (body) => void notes.push({ start, body }))
      node.handle('order', () => node.call('job', 0, { to, deadline }))
      node.handle('slow', (ms) => sim.sleep(ms, name).then(() => 'slow'))
      node.handle('forward', (ms) => node.call('sleep', ms, { to: 'relay' }))
      node.handle('lock', () => node.store.lock('name', () => start))
      node.handle('save', (value) => node.store.put('key', value))
    },
  })
  t.teardown(() => sim.close())
  sim.node('relay').handle('sleep', (ms) => sim.sleep(ms, 'relay'))
  const client = await sim.client('worker')
  await sim.run(2000)
  const [caller, verb] = isInHandler ? [sim.node('relay'), 'order'] : [sim.node('web'), 'job']
  const result = caller.call(verb, 0, { to: isInHandler ? 'web' : to, deadline: 60_000 }).then(
    () => 'done',
    ({ code }) => code,
  )
  await sim.run(50)
  const web = sim.node('web')
  const stop = async () => {
    const since = sim.now
    await sim.stop('web', { drain })
    sim.after(100, () => sim.launch('web'))
    return sim.now - since
  }
  const stopMs = new Promise((resolve) => sim.after(0, () => resolve(stop())))
  await sim.run(1)
  return { sim, notes, result, client, web, worker: sim.node('worker'), stopMs }
}

async function endsSoon(t, { sim, result, stopMs }, ms = DRAIN_MS) {
  t.is(await sim.settle(result, ms), 'done')
  t.true((await sim.settle(stopMs)) < ms)
}

for (const [through, wrap] of Object.entries(WRAPPERS)) {
  for (const [kind, callback] of Object.entries(CALLBACKS)) {
    test(`E5: a closing node accepts a ${kind} back from a worker that it awaits, made through ${through}`, async (t) => {
      for (const options of [{}, { isInHandler: false }, { to: 'relay' }]) {
        const scene = await closingWeb(t, (node, sim) => wrap(() => callback(node), sim), options)
        await endsSoon(t, scene)
        t.deepEqual(scene.notes, [{ start: 1, body: 'back' }])
      }
    })
  }
}

test('E5: a closing node\'s pending call ends within the drain when its worker calls back without "to"', async (t) => {
  await endsSoon(t, await closingWeb(t, (node) => hidden(() => node.call('note', 0)).catch(() => {})))
})

test("E5: a closing node's pending call completes with the default drain, although its worker calls back 10 times", async (t) => {
  const job = async (node) => {
    for (let count = 0; count < 10; count += 1) await hidden(() => CALLBACKS.call(node))
  }
  await endsSoon(t, await closingWeb(t, job, { drain: 1000 }), 2000)
})

test("E5: a closing node's handler can still make calls and write to the store when a worker calls back", async (t) => {
  const job = (node) => hidden(() => node.call('forward', 10, WEB).then(() => node.call('save', 1, WEB)))
  await endsSoon(t, await closingWeb(t, job, { isInHandler: false }))
})

test("E5: a closing node lets a worker call back before the pending call's deadline, even with a longer drain", async (t) => {
  const job = (node) => hidden(() => CALLBACKS.call(node))
  await endsSoon(t, await closingWeb(t, job, { drain: 60_000, deadline: 8000 }), 5000)
})

test('E5: a closing node extends its drain by the time that a worker had to wait to call back', async (t) => {
  const job = (node, sim) =>
    hidden(() => CALLBACKS.call(node)).then(() => sim.sleep(DRAIN_MS - SHORT_JOB_MS, 'worker'))
  await endsSoon(t, await closingWeb(t, job), 2 * DRAIN_MS)
})

test('E5: a closing node accepts no new call if its own pending calls finish within the drain', async (t) => {
  const { sim, worker } = await closingWeb(t, (_, sim) => sim.sleep(LONG_JOB_MS, 'worker'), { drain: 6000 })
  t.is(await sim.settle(worker.call('lock', 0, WEB)), 2)
})

test('E5: streams and client calls to a closing node always wait for its restart', async (t) => {
  const { sim, worker, client, notes } = await closingWeb(t, (_, sim) => sim.sleep(LONG_JOB_MS, 'worker'))
  await sim.settle(Promise.all([worker.stream('note', 0, WEB).next(), client.call('note', 0, WEB)]))
  t.deepEqual(notes, Array(2).fill({ start: 2, body: 0 }))
})

test("E5: an unrelated call to a closing node waits for the restart if the node's pending call is short", async (t) => {
  const { sim, worker, notes } = await closingWeb(t, (_, sim) => sim.sleep(SHORT_JOB_MS, 'worker'))
  await sim.settle(worker.call('note', 'other', WEB))
  t.deepEqual(notes, [{ start: 2, body: 'other' }])
})

test('E5: an unrelated call to a closing node succeeds, even if it outlasts the drain or arrives at its very end', async (t) => {
  for (const afterMs of [0, 1400, 1800, 1880, 1890, 1900, 1970, 2010]) {
    const { sim, worker } = await closingWeb(t, (_, sim) => sim.sleep(LONG_JOB_MS, 'worker'), { drain: 2000 })
    await sim.run(afterMs)
    t.is(await sim.settle(worker.call('slow', 5000, WEB)), 'slow')
  }
})

test('E5: close() waits at most 30 s beyond the drain for a handler that started during the drain', async (t) => {
  const { sim, worker, stopMs } = await closingWeb(t, (_, sim) => sim.sleep(LONG_JOB_MS, 'worker'))
  await sim.settle(worker.send('slow', 1e6, WEB))
  t.true((await sim.settle(stopMs, 60_000)) < 2 * DRAIN_MS + 31_000)
})

test('E6: aborting the signal of close() ends the wait for a handler that runs beyond the drain', async (t) => {
  const { sim, web, worker, stopMs } = await closingWeb(t, (_, sim) => sim.sleep(LONG_JOB_MS, 'worker'))
  await sim.settle(worker.send('slow', 1e6, WEB))
  sim.after(2 * DRAIN_MS, () => void web.close({ signal: AbortSignal.abort() }))
  const ms = await sim.settle(stopMs, 60_000)
  t.true(ms > 2 * DRAIN_MS && ms < 3 * DRAIN_MS + 100)
})

for (const who of ['worker', 'client']) {
  test(`E5: steady traffic from a ${who} to a closing node stays in order, and does not use up the drain`, async (t) => {
    const job = (node, sim) =>
      hidden(() => CALLBACKS.call(node)).then(() => sim.sleep(SHORT_JOB_MS, 'worker'))
    const scene = await closingWeb(t, job)
    const all = []
    for (let number = 0; number < 500; number += 1) {
      all.push(scene[who].send('note', number, WEB), scene[who].call('forward', 300, WEB))
      await scene.sim.run(10)
    }
    await scene.sim.settle(Promise.all(all))
    await endsSoon(t, scene, DRAIN_MS + 1000)
    const numbers = scene.notes.map(({ body }) => body).filter((body) => body !== 'back')
    t.deepEqual(numbers, [...Array(500).keys()])
  })
}

test('E5: a burst of 3,000 sends to a closing node is delivered exactly once and in order', async (t) => {
  const scene = await closingWeb(t, (node) => hidden(() => CALLBACKS.call(node)))
  const numbers = [...Array(3000).keys()]
  await scene.sim.settle(Promise.all(numbers.map((number) => scene.worker.send('note', number, WEB))))
  await endsSoon(t, scene)
  t.deepEqual(
    scene.notes.map(({ body }) => body),
    [...numbers, 'back'],
  )
})
