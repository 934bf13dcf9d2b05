/** A client's text leaves before the handler of its node runs, and waits for a slot at each member. */

import test from 'ava'
import { withFeatures } from '../../../src/assembly.ts'
import { simulate } from '../../../src/sim/index.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

/** Each member handles one text at a time. */
async function scene(t, handle) {
  const sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'], network: { delayMs: [1, 2] } })
  t.teardown(() => sim.close())
  const ran = { alpha: [], bravo: [] }
  for (const name of ['alpha', 'bravo']) {
    const handler = (text) => {
      ran[name].push(text)
      return handle(text, name)
    }
    sim.node(name).handle('message', handler, { concurrency: 1 })
  }
  const clients = [await sim.client('alpha'), await sim.client('bravo')]
  await sim.run(2000)
  return { sim, ran, clients }
}

test('concurrent client messages through different nodes all run at each member, despite concurrency: 1', async (t) => {
  const { sim, ran, clients } = await scene(t, () => sim.sleep(50))
  const texts = [...Array(20).keys()]
  const results = await sim.settle(Promise.all(texts.map((text) => clients[text % 2].message(text))))
  t.deepEqual(
    results.filter(({ ok, handlerError }) => !ok || handlerError),
    [],
  )
  for (const got of Object.values(ran))
    t.deepEqual(
      got.toSorted((one, other) => one - other),
      texts,
    )
})

test('a client message that gets no concurrency slot in time is refused, and never runs', async (t) => {
  const { sim, ran, clients } = await scene(t, (ms) => sim.sleep(ms))
  const [, late] = await sim.settle(Promise.all([3000, 1].map((ms) => clients[0].message(ms))))
  const text = 'It runs at most 1 calls of "message" at a time; try again, or raise its "concurrency"'
  t.like(late, { handlerError: text, missing: [{ reason: 'refused', text }] })
  await sim.settle(Promise.all([4000, 2].map((ms) => clients[0].message(ms, { timeout: 10_000 }))))
  t.deepEqual(ran, { alpha: [3000, 4000, 2], bravo: [3000, 4000, 2] })
})

test('a client message that waits for a concurrency slot never runs if its sender aborts it', async (t) => {
  const { sim, ran, clients } = await scene(t, () => sim.sleep(1000))
  const abort = new AbortController()
  const sent = Promise.allSettled([clients[0].message(1), clients[0].message(2, { signal: abort.signal })])
  await sim.run(100)
  abort.abort()
  await sim.settle(sent)
  await sim.settle(clients[0].message(3))
  t.deepEqual(ran, { alpha: [1, 3], bravo: [1, 3] })
})

test('a message handler that itself calls client.message() does not deadlock', async (t) => {
  let inner: object
  const { sim, ran, clients } = await scene(t, async (text, name) => {
    if (text === 'outer' && name === 'alpha') inner = await clients[0].message('inner')
  })
  t.like(await sim.settle(clients[0].message('outer')), { ok: true, handlerError: '' })
  t.regex(inner.handlerError, /at most 1 calls/)
  t.deepEqual(ran, { alpha: ['outer'], bravo: ['outer', 'inner'] })
})

test("a node frees the concurrency slot of a client message while it waits for its peers' replies", async (t) => {
  const { sim, ran, clients } = await scene(t, (_, name) => sim.sleep(name === 'bravo' ? 800 : 10))
  const sent = Promise.all([1, 2].map((text) => clients[0].message(text)))
  await sim.run(100)
  t.deepEqual(ran, { alpha: [1, 2], bravo: [1] })
  await sim.settle(sent)
})

test("a direct call or a member's broadcast to a busy message handler is refused instead of queued", async (t) => {
  const { sim, clients } = await scene(t, () => sim.sleep(1000))
  const sent = clients[0].message('first')
  await sim.run(100)
  for (const caller of [sim.node('alpha'), ...clients])
    await t.throwsAsync(sim.settle(caller.call('message', 0, { to: 'bravo' }), 100), { code: 'OVERLOADED' })
  t.like(await sim.settle(sim.node('alpha').broadcast('message'), 100), { missing: [{ reason: 'refused' }] })
  await sim.settle(sent)
})

for (const bytes of [6, 20_000, 2_000_000])
  test(`a client message of ${bytes} bytes is forwarded to peers before the local handler runs`, async (t) => {
    const mesh = new CountedMesh()
    const [alpha, bravo] = (await mesh.startCold('alpha', 'bravo')).map((node) => withFeatures(node))
    let leftBytes = 0
    alpha.handle('message', () => {
      for (const { from, messages } of mesh.takeSent())
        for (const { body } of from === 'alpha' ? messages : []) leftBytes += body?.bytes.length ?? 0
    })
    await mesh.run(bravo.call('zmqnet.message', Buffer.alloc(bytes), { to: 'alpha' }))
    t.is(leftBytes, bytes)
  })

test("a call or broadcast that expires in the sender's blocked event loop names that block as the cause", async (t) => {
  const mesh = new CountedMesh()
  const [alpha] = await mesh.startCold('alpha', 'bravo')
  const call = alpha.call('zmqnet.echo', 0, { to: 'bravo', deadline: 2000 }).catch((error) => error)
  const broadcast = alpha.broadcast('message', 'reload')
  mesh.nowMs += 2500
  const [error, { missing }] = await mesh.run(Promise.all([call, broadcast]))
  t.regex(
    error.message,
    /: not sent within \d+ ms; the sender's event loop was blocked for at least 2\d+ ms$/,
  )
  t.regex(missing[0].text, /^Not sent in time; the sender's event loop was blocked/)
})
