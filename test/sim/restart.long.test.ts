/**
 * What is addressed to a node by name gets done through its planned restart (E5).
 */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

const TO = { to: 'bravo' }
const JOB_MS = 3000
const STEP_MS = 100
const CALLERS = {
  'a member': async (sim) => sim.node('alpha'),
  'a client of another node': (sim) => sim.client('alpha'),
  'a client of that node': (sim) => sim.client('bravo'),
  'a client that moves away': (sim) => sim.client({ seeds: ['bravo'] }),
  'a client that may not move': (sim) => sim.client({ seeds: ['bravo'], move: false }),
}

/** bravo has a job of 3 s, and has just begun to close. */
async function closingBravo(t, { callerOf = CALLERS['a member'], comesBack = true, ...options } = {}) {
  const notes = []
  let starts = 0
  const sim = await simulate({
    seed: 1,
    nodes: options.nodes ?? ['alpha', 'bravo', 'charlie'],
    setup(node, name) {
      starts += Number(name === 'bravo')
      const place = name === 'bravo' ? `bravo ${starts}` : name
      const note = () =>
        node.handle('note', (body) => void notes.push(`${place}: ${body.length > 9 ? 'large' : body}`))
      if (place === 'bravo 2' && options.loadsMs) sim.after(options.loadsMs, note, name)
      else note()
      node.handle('job', () => sim.sleep(JOB_MS, name))
    },
  })
  t.teardown(() => sim.close())
  const caller = await callerOf(sim)
  await sim.run(2000)
  const bravo = sim.node('bravo')
  const job = bravo.call('job', 0, { to: 'bravo', deadline: 9000 })
  sim.after(10, async () => {
    await sim.stop('bravo', { drain: 9000 })
    if (comesBack) sim.after(500, () => sim.launch('bravo'))
  })
  await sim.run(options.closingMs ?? 11)
  return { sim, caller, notes, job, bravo }
}

for (const [who, callerOf] of Object.entries(CALLERS)) {
  test(`E5: calls and sends from ${who} to a closing node run once after its restart, sends in order`, async (t) => {
    const { sim, caller, notes } = await closingBravo(t, { callerOf })
    const all = [caller.call('note', 'call', TO), caller.call('note', Buffer.alloc(2 ** 20), TO)]
    for (let number = 1; number <= 40; number += 1) {
      all.push(caller.send('note', number, TO))
      await sim.run(100)
    }
    await sim.settle(Promise.all(all))
    const numbers = Array.from({ length: 40 }, (_, index) => `bravo 2: ${index + 1}`)
    t.deepEqual(
      notes.filter((note) => /\d$/.test(note)),
      numbers,
    )
    t.deepEqual(notes.filter((note) => !/\d$/.test(note)).sort(), ['bravo 2: call', 'bravo 2: large'])
  })

  test(`E5: ${who} gets REJECTED when the closing target node does not restart`, async (t) => {
    const { sim, caller, notes } = await closingBravo(t, { callerOf, comesBack: false })
    const operations = [
      caller.call('note', 1, TO),
      caller.send('note', 2, TO),
      caller.call('note', 3, { ...TO, deadline: 60_000 }),
    ]
    const errors = await sim.settle(Promise.all(operations.map((each) => t.throwsAsync(each))), 9000)
    for (const error of errors)
      t.like(error, { code: 'REJECTED', outcome: 'rejected', safeToRetry: true, peer: 'bravo' })
    t.deepEqual(notes, [])
  })

  test(`E5: ${who} gets REJECTED immediately from a closing node with whenDown: 'fail'`, async (t) => {
    const { sim, caller } = await closingBravo(t, { callerOf })
    const options = { ...TO, whenDown: 'fail' }
    const operations = [caller.call('note', 1, options), caller.send('note', 2, options)]
    for (const error of await sim.settle(Promise.all(operations.map((each) => t.throwsAsync(each))), 200))
      t.is(error.code, 'REJECTED')
  })
}

test("E5: a client's operations wait for the restart of its node if there is no other member to fail over to", async (t) => {
  const callerOf = CALLERS['a client that moves away']
  const { sim, caller, notes } = await closingBravo(t, { callerOf, nodes: ['bravo'] })
  await sim.settle(
    Promise.all([caller.send('note', 'send'), caller.call('note', 'call'), caller.message('text')]),
  )
  t.deepEqual(notes, ['bravo 2: send', 'bravo 2: call'])
})

test("E5: a client's call and send to a restarting seed run there, not at the client's next seed", async (t) => {
  const callerOf = (sim) => sim.client({ seeds: ['bravo', 'charlie'], move: false })
  const { sim, caller, notes } = await closingBravo(t, { callerOf })
  await sim.settle(Promise.all([caller.send('note', 'send', TO), caller.call('note', 'call', TO)]))
  t.deepEqual(notes.sort(), ['bravo 2: call', 'bravo 2: send'])
})

test('E5: a call waits for the restarted node to register its handler, or fails with UNKNOWN_VERB', async (t) => {
  const { sim, caller, notes } = await closingBravo(t, { loadsMs: 1500 })
  const unknown = t.throwsAsync(caller.call('no such verb', 1, TO))
  await sim.settle(caller.call('note', 'call', TO))
  t.deepEqual(notes, ['bravo 2: call'])
  t.like(await sim.settle(unknown), { code: 'UNKNOWN_VERB', outcome: 'rejected' })
  await sim.run(1000)
  t.is((await sim.settle(t.throwsAsync(caller.call('no such verb', 1, TO)), 50)).code, 'UNKNOWN_VERB')
})

test('E5: aborting a call that waits for a restart fails it with ABORTED, and its handler never runs', async (t) => {
  const { sim, caller, notes } = await closingBravo(t)
  const abort = new AbortController()
  const failure = t.throwsAsync(caller.call('note', 1, { ...TO, signal: abort.signal }))
  sim.after(1000, () => abort.abort())
  t.like(await sim.settle(failure), { code: 'ABORTED', outcome: 'not-sent' })
  await sim.run(5000)
  t.deepEqual(notes, [])
})

test("E5: a handler's context.call() back to its closing caller gets REJECTED at once, while unrelated calls wait", async (t) => {
  const { sim, caller, notes, bravo } = await closingBravo(t, { closingMs: 100 })
  caller.handle('step', async (_body, context) => {
    await sim.sleep(STEP_MS, 'alpha')
    const error = await context.call('note', 'back', TO).catch((cause) => cause)
    await sim.sleep(STEP_MS, 'alpha')
    return error.code
  })
  const step = bravo.call('step', 0, { to: 'alpha' })
  await sim.run(50)
  const other = caller.call('note', 'other', TO)
  t.is(await sim.settle(step, 500), 'REJECTED')
  await sim.settle(other)
  t.deepEqual(notes, ['bravo 2: other'])
})

test("E5: a send back to a closing caller gets REJECTED, even if the handler began before the caller's close()", async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  const [alpha, bravo] = [sim.node('alpha'), sim.node('bravo')]
  bravo.handle('progress', () => {})
  alpha.use((_context, next) => next())
  alpha.handle(
    'step',
    async (_body, context) => {
      await sim.sleep(STEP_MS * 10, 'alpha')
      await Promise.all([context.send('progress', 1, TO), sim.sleep(STEP_MS / 100, 'alpha')])
    },
    { concurrency: 1 },
  )
  const step = t.throwsAsync(bravo.call('step', 0, { to: 'alpha' }))
  sim.after(500, () => sim.stop('bravo', { drain: 9000 }))
  t.like(await sim.settle(step, 1200), { code: 'HANDLER_FAILED', remoteCode: 'REJECTED' })
})

test('E5: a call cycle back to a closing node gets REJECTED, across several members or between two closing nodes', async (t) => {
  for (const [path, closing] of [
    [['alpha', 'charlie', 'charlie', 'bravo'], ['bravo']],
    [['alpha'], ['alpha', 'bravo']],
  ]) {
    const setup = (node, name) =>
      node.handle('step', async ([to, ...rest], context) => {
        await sim.sleep(STEP_MS, name)
        return to === undefined ? 'ran' : context.call('step', rest, { to }).catch(({ code }) => code)
      })
    await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo', 'charlie'], setup })
    await sim.run(1000)
    const jobs = closing.map((to) =>
      sim.node('charlie').call('step', to === 'bravo' ? path : ['bravo'], { to }),
    )
    for (const name of closing) sim.after(path.length * STEP_MS - 50, () => sim.stop(name, { drain: 9000 }))
    t.deepEqual(
      await sim.settle(Promise.all(jobs), 1000),
      closing.map(() => 'REJECTED'),
    )
  }
})

for (const [who, callerOf] of Object.entries(CALLERS)) {
  test(`E5: a stream from ${who} waits for the target's restart and handler, or fails with REJECTED`, async (t) => {
    const { sim, caller, notes } = await closingBravo(t, { callerOf, loadsMs: 1500 })
    const failing = t.throwsAsync(caller.stream('note', 0, { ...TO, whenDown: 'fail' }).next())
    t.is((await sim.settle(failing, 200)).code, 'REJECTED')
    await sim.settle(caller.stream('note', 1, TO).next())
    t.deepEqual(notes, ['bravo 2: 1'])
    const gone = await closingBravo(t, { callerOf, comesBack: false })
    t.is((await gone.sim.settle(t.throwsAsync(gone.caller.stream('note', 1, TO).next()))).code, 'REJECTED')
  })
}

test("E5: a newly started node holds a client's calls to an unknown member until that member joins", async (t) => {
  const got = []
  const setup = (node) => node.handle('note', (body) => void got.push(body))
  await using sim = await simulate({ seed: 1, nodes: ['alpha'], setup })
  const client = await sim.client('alpha')
  const early = [
    client.send('note', 1, TO),
    client.send('note', 2, TO),
    client.call('note', 3, TO),
    client.stream('note', 4, TO).next(),
  ]
  await sim.run(1000)
  await sim.add('bravo')
  await sim.settle(Promise.all(early))
  t.deepEqual([got.filter((number) => number < 3), got.length], [[1, 2], 4])
  await sim.run(1000)
  t.is(
    (await sim.settle(t.throwsAsync(client.call('note', 0, { to: 'nobody' })), 100)).code,
    'INVALID_ARGUMENT',
  )
})

test('a client with move: false gets NOT_SENT after its node has stopped, and does not fail over', async (t) => {
  const callerOf = CALLERS['a client that may not move']
  const { sim, caller, notes } = await closingBravo(t, { callerOf, comesBack: false })
  await sim.run(4000)
  const operations = [caller.ping(), caller.status(), caller.send('note', 1)]
  for (const error of await sim.settle(Promise.all(operations.map((each) => t.throwsAsync(each)))))
    t.like(error, { code: 'NOT_SENT', peer: 'bravo' })
  t.deepEqual(notes, [])
})

test('M3: peers learn of a verb that is registered during the handshakes within one round trip after ready()', async (t) => {
  for (let offeredAtMs = 0; offeredAtMs <= 240; offeredAtMs += 20) {
    await using sim = await simulate({
      seed: 1,
      nodes: ['alpha', 'bravo', 'charlie'],
      network: { delayMs: [30, 30] },
    })
    await sim.run(1000)
    await sim.stop('charlie')
    await sim.restart('charlie')
    await sim.run(offeredAtMs)
    sim.node('charlie').handle('late', () => 1)
    await sim.settle(sim.node('charlie').ready())
    await sim.run(61)
    for (const name of ['alpha', 'bravo'])
      t.deepEqual(
        sim
          .node(name)
          .peers()
          .find((peer) => peer.name === 'charlie').handles,
        ['late'],
        `${offeredAtMs} ms`,
      )
  }
})
