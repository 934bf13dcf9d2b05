/**
 * `close({ background })` and `close({ signal })` of nodes and clients, in the simulator (E6).
 */

import { getEventListeners, once } from 'node:events'
import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

const LONG = { drain: 60_000 }
const BACKGROUND = { ...LONG, background: true }
/** In virtual time, like all durations here. */
const PROMPT_MS = 20
const STEP_MS = 200
const never = () => new Promise(() => {})

/** `party` is the node "b", or a client of it. */
async function scene(t, kind = 'node') {
  const sim = await simulate({ nodes: ['a', 'b', 'c'], store: ['c'], seed: 1 })
  t.teardown(() => sim.close())
  const party = kind === 'node' ? sim.node('b') : await sim.client('b')
  await sim.run(6000)
  const a = sim.node('a')
  const publish = async (...values) => {
    await sim.settle(Promise.all(values.map((value) => a.publish('x', value))))
    await sim.run(50)
  }
  /** Gives the signal to a second `close()`, after the first has waited for `ms`. */
  const abortAfter = async (ms, options = LONG) => {
    let isClosed = false
    const closed = party.close(options).then(() => {
      isClosed = true
    })
    await sim.run(ms)
    t.false(isClosed)
    await sim.settle(Promise.all([closed, party.close({ signal: AbortSignal.abort() })]), PROMPT_MS)
  }
  return { sim, a, party, publish, abortAfter, log: [] }
}

test('E6: a handler can await close({ background: true }), and its reply still arrives', async (t) => {
  const { sim, a, party, log } = await scene(t)
  party.handle('retire', async () => {
    await party.close(BACKGROUND)
    await sim.sleep(STEP_MS)
    log.push('handled')
    return 'retiring'
  })
  const reply = a.call('retire', 0, { to: 'b' })
  await sim.run(50)
  await sim.settle(party.close(), 2 * STEP_MS)
  t.deepEqual([await reply, log], ['retiring', ['handled']])
  await sim.run(50)
  t.like(a.peers()[0], { name: 'b', state: 'left' })
})

for (const kind of ['node', 'client']) {
  for (const [where, options] of Object.entries({ subscription: {}, group: { group: 'g' } })) {
    for (const reader of ['handler', 'loop']) {
      test(`E6: the ${reader} of a ${where} can await a background close() of its ${kind}, and finishes its work`, async (t) => {
        const { sim, party, publish, log } = await scene(t, kind)
        const handle = async (value) => {
          await party.close(BACKGROUND)
          await sim.sleep(STEP_MS)
          log.push(value)
        }
        const read = async (messages) => {
          for await (const { value } of messages) await handle(value)
        }
        const loop =
          reader === 'loop'
            ? read(await sim.settle(party.subscribe('x', options)))
            : await sim.settle(party.subscribe('x', handle, options)).then(() => {})
        await sim.run(500)
        const values = where === 'group' ? [1] : [1, 2, 3]
        await publish(...values)
        await sim.settle(Promise.all([party.close(), loop]), 3000)
        t.deepEqual(log, values)
      })
    }
  }

  test(`E6: aborting close() of a ${kind} fails pending calls with CLOSED, and reports unread messages as a gap`, async (t) => {
    const { sim, a, party, publish, abortAfter, log } = await scene(t, kind)
    a.handle('hang', never)
    await sim.settle(party.subscribe('x', never, { onGap: (gap) => log.push(gap) }))
    await publish(1, 2, 3)
    const call = party.call('hang', 0, { to: 'a', deadline: 60_000 }).catch((error) => error)
    await abortAfter(1000)
    t.like(await call, { code: 'CLOSED', outcome: 'unknown' })
    t.like(log[0], { reason: 'closed', first: 2, last: 3 })
  })

  test(`E6: aborting close() of a ${kind} stops the wait for its lock callback and its group handler`, async (t) => {
    const { sim, party, publish, abortAfter, log } = await scene(t, kind)
    await sim.settle(party.subscribe('x', never, { group: 'g' }))
    await sim.settle(sim.node('c').subscribe('x', (value) => log.push(value), { group: 'g' }))
    let work: AbortSignal
    party.store
      .lock('name', ({ signal }) => {
        work = signal
        return never()
      })
      .catch(() => {})
    await sim.run(1000)
    await publish(1, 2)
    await abortAfter(1000)
    t.true(work.aborted)
    await sim.runUntil(() => log.length === 2)
    t.deepEqual(log.sort(), [1, 2])
  })

  test(`E6: close() of a ${kind} rejects invalid options with INVALID_ARGUMENT, and does not start closing`, async (t) => {
    const { sim, a, party } = await scene(t, kind)
    const code = 'INVALID_ARGUMENT'
    await t.throwsAsync(party.close({ background: 'yes' }), {
      code,
      message: /"background" must be true or false/,
    })
    for (const signal of [5000, null, new AbortController()])
      await t.throwsAsync(party.close({ signal }), { code, message: /"signal" must be an AbortSignal/ })
    a.handle('open', () => true)
    t.true(await sim.settle(party.call('open', 0, { to: 'a' })))
  })
}

for (const when of ['before', 'during']) {
  test(`E6: a signal that aborts ${when} close() cuts off handlers, and peers still see the node as left`, async (t) => {
    const { sim, a, party } = await scene(t)
    party.handle('hang', (_, { signal }) => once(signal, 'abort'))
    const call = a.call('hang', 0, { to: 'b', deadline: 60_000 }).catch((error) => error)
    await sim.run(50)
    const controller = new AbortController()
    if (when === 'before') controller.abort()
    else sim.after(STEP_MS, () => controller.abort())
    const stopped = sim.now
    await sim.stop('b', { ...BACKGROUND, signal: controller.signal })
    t.true(sim.now - stopped <= (when === 'before' ? 0 : STEP_MS) + PROMPT_MS)
    t.like(await sim.settle(call, 1000), { code: 'PEER_DOWN' })
    t.like(a.peers()[0], { name: 'b', state: 'left' })
    t.regex(sim.trace.join(), /Handlers that still ran after \d+ ms and were cut off: 1; abort the "signal"/)
    t.like(sim.remains, [{ name: 'b', hasAlarm: false, pending: 0, sockets: 0 }])
  })
}

test('E6: aborting close() ends the last deliveries, and logs retained values that have no other replica', async (t) => {
  const { sim, a, party, abortAfter } = await scene(t)
  await sim.settle(a.subscribe('x', () => {}))
  await sim.settle(party.publish('value', 1, { retain: true }))
  sim.pause('a')
  sim.pause('c')
  await sim.settle(party.publish('x', 1))
  await abortAfter(STEP_MS)
  t.regex(sim.trace.join(), /Retained values that still waited for another replica .* cut off: 1/)
  for (const name of ['a', 'c']) sim.resume(name)
})

test("E6: aborting close() stops the wait for the handover of a group's backlog", async (t) => {
  const { sim, party, publish, abortAfter } = await scene(t)
  party.keepFor('x', { group: 'g' })
  await sim.run(1000)
  sim.node('c').keepFor('x', { group: 'g' })
  await sim.run(1000)
  await publish(1)
  sim.pause('c')
  await abortAfter(STEP_MS, { drain: 10 })
  sim.resume('c')
})

test('E6: when all workers of a group abort close() together, a warning gives the size of the cut-off backlog', async (t) => {
  const { sim, publish } = await scene(t)
  for (const name of ['b', 'c']) await sim.settle(sim.node(name).subscribe('x', never, { group: 'g' }))
  await sim.run(1000)
  await publish(1, 2, 3, 4, 5)
  await sim.settle(
    Promise.all(['b', 'c'].map((name) => sim.node(name).close({ signal: AbortSignal.abort() }))),
  )
  t.regex(sim.trace.join(), /Messages of groups that still waited for their handover .* cut off: 5/)
})

test('E6: aborting close() stops the wait for the acknowledgment of the last reply', async (t) => {
  const { sim, a, party, abortAfter } = await scene(t)
  party.handle('work', () => sim.sleep(STEP_MS / 4))
  a.call('work', 0, { to: 'b' }).catch(() => {})
  await sim.run(20)
  sim.pause('a')
  await abortAfter(STEP_MS)
  sim.resume('a')
})

test('E6: close() with a signal that never aborts drains normally, and removes its abort listener', async (t) => {
  const { sim, a, party } = await scene(t)
  party.handle('work', () => sim.sleep(STEP_MS).then(() => 'done'))
  const call = a.call('work', 0, { to: 'b' })
  await sim.run(50)
  const { signal } = new AbortController()
  await sim.settle(party.close({ signal }))
  await party.close({ signal })
  t.deepEqual([await call, getEventListeners(signal, 'abort')], ['done', []])
})
