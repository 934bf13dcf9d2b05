/**
 * R19: large replies on a link that cannot carry them, and the locks and store operations beside calls. Real
 * nodes run in the simulator.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'
import { longTest } from '../../support/long.ts'

async function scene(t, { bytesPerSecond, bytes = 10, replyBytes = 0, handlerMs = 0, delay = 2, isClient }) {
  const network = { delayMs: [delay, delay + 1] }
  const sim = await simulate({ seed: 1, nodes: ['shop', 'hub'], store: ['hub'], network })
  t.teardown(() => sim.close())
  const caller = isClient ? await sim.client('hub') : sim.node('shop')
  const reply = new Uint8Array(replyBytes)
  sim.node('hub').handle('page', () => (handlerMs > 0 ? sim.sleep(handlerMs).then(() => reply) : reply))
  await sim.run(2000 + 10 * delay)
  sim.setFaults({ bytesPerSecond })
  const call = (deadline?) => caller.call('page', new Uint8Array(bytes), { deadline })
  return { sim, caller, call }
}

const READS = { bytesPerSecond: 100_000, replyBytes: 5000, deadline: 2000 }

for (const load of [2, 10])
  for (const [kind, options, declare = longTest] of [
    ['a member', {}, test],
    ['a client', { isClient: true }],
    ['a high-latency link', { delay: 100 }],
    ['handlers that take half of the deadline', { handlerMs: 1000 }],
    ['replies that take a fifth of the deadline', { replyBytes: 40_000 }],
    ['a fast link', { bytesPerSecond: 12e6, replyBytes: 200_000, deadline: 1000 }],
    ['replies in chunks', { bytesPerSecond: 3e6, replyBytes: 600_000 }],
  ])
    declare(`R19: at ${load}x overload by replies, goodput is at least 70% with ${kind}`, async (t) => {
      const { deadline, ...link } = { ...READS, ...options }
      const { sim, call } = await scene(t, link)
      const perDeadline = (link.bytesPerSecond * deadline) / 1000 / link.replyBytes
      let succeeded = 0
      const count = () => {
        succeeded += 1
      }
      for (let ms = 0; ms < 12 * deadline; ms += deadline / perDeadline / load)
        sim.after(Math.round(ms), () => call(deadline).then(count, () => {}))
      // Until the first replies arrive, nothing shows how large they are.
      await sim.run(8 * deadline)
      succeeded = 0
      await sim.run(4 * deadline)
      t.true(succeeded >= 0.7 * 4 * perDeadline, `${succeeded} of ${4 * perDeadline} succeeded`)
    })

test('R19: 300 slow calls all succeed after an earlier burst of large replies on a slow link', async (t) => {
  const { sim, caller, call } = await scene(t, READS)
  const thinkMs = 9800
  sim.node('hub').handle('think', () => sim.sleep(thinkMs))
  await sim.settle(Promise.all(Array.from({ length: 50 }, () => call())))
  const calls = Array.from({ length: 300 }, () => caller.call('think', 0, { to: 'hub' }))
  t.is((await sim.settle(Promise.all(calls))).length, 300)
})

/** Runs `work` under a lock, with a put every two seconds. Rejects if the lock is lost or a put fails. */
function besideStore(sim, { store }, work) {
  const puts = [1000, 3000, 5000, 7000, 9000].map((ms) => sim.sleep(ms).then(() => store.put('at', ms)))
  const locked = store.lock('upload', (lock) => work().then(() => lock.held))
  return sim.settle(Promise.all([locked, ...puts])).then(([isHeld]) => isHeld)
}

for (const [kind, options, declare = longTest] of [
  ['a member', {}, test],
  ['a client', { isClient: true }],
  ['a high-latency link', { delay: 150 }],
  ['slow handlers', { handlerMs: 3000 }],
  ['a send that reports the progress', { sendMs: 1000 }],
  ['a link of 160 kbit/s', { bytesPerSecond: 20_000, bytes: 2000 }],
  ['large replies, once the link has carried some', { bytes: 10, replyBytes: 5000, isKnown: true }],
])
  declare(`R19: a store lock and puts survive a backlog of 250 calls with ${kind}`, async (t) => {
    const { sim, caller, call } = await scene(t, { bytesPerSecond: 50_000, bytes: 5000, ...options })
    const batch = (length) => Promise.all(Array.from({ length }, () => call(60_000)))
    if (options.isKnown) await sim.settle(batch(30)).then(() => sim.run(120_000))
    if (options.sendMs) sim.after(options.sendMs, () => caller.send('page', 0, { to: 'hub' }))
    t.true(await besideStore(sim, caller, () => batch(250)))
  })

const LOAD_MS = 40_000

for (const sizes of [{ bytes: 5000 }, { replyBytes: 5000 }])
  longTest(`R19: a store lock and puts survive a 2x link overload in ${Object.keys(sizes)}`, async (t) => {
    const { sim, caller, call } = await scene(t, { bytesPerSecond: 50_000, ...sizes })
    for (let ms = 0; ms < LOAD_MS; ms += 50) sim.after(ms, () => call().catch(() => {}))
    t.true(await besideStore(sim, caller, () => sim.sleep(LOAD_MS)))
  })
