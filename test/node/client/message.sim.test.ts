/** A client's message, in the simulator: the time that the peers get, and what the result and the nodes show. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

async function scene(t) {
  const sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'], network: { delayMs: [1, 2] } })
  t.teardown(() => sim.close())
  const client = await sim.client('alpha')
  await sim.run(2000)
  return { sim, client, send: (body, options?) => sim.settle(client.message(body, options)) }
}

test('client.message() gives peers 2 s by default, or nearly all of a longer timeout or deadline', async (t) => {
  const { sim, client, send } = await scene(t)
  const seen = []
  sim.node('bravo').handle('message', (ms, { headers }) => {
    seen.push(headers)
    return sim.sleep(ms)
  })
  for (const options of [undefined, { timeout: 2500, retries: 20 }])
    t.like(await send(2100, options), { ok: false, ms: 2000 })
  for (const options of [{ timeout: 20_000 }, { timeout: 20_000, retries: 0 }, { deadline: 20_000 }]) {
    t.like(await send(18_500, { ...options, headers: { a: 'b' } }), { ok: true, handlerError: '' })
    t.deepEqual(seen.at(-1), { a: 'b', 'zmqnet.client': client.name })
    t.like(await send(20_000, options), { ok: false, missing: [{ reason: 'timeout' }] })
  }
})

test('handlers and listeners at every member can tell which client has sent a message', async (t) => {
  const { sim, client, send } = await scene(t)
  const [handled, heard] = [{}, {}]
  for (const name of sim.names) {
    const note = (seen) => (sender) => Object.assign(seen, { [name]: [sender.from, sender.client] })
    sim.node(name).handle('message', (_, context) => void note(handled)(context))
    sim.node(name).on('message', note(heard))
  }
  await send('x')
  const expected = { alpha: [client.name, undefined], bravo: ['alpha', client.name] }
  t.deepEqual([handled, heard], [expected, expected])
})

test('client.message() reports a dead peer as missing immediately, whatever the timeout', async (t) => {
  const { sim, send } = await scene(t)
  sim.crash('bravo')
  await sim.run(1000)
  t.like(await send('x', { timeout: 20_000 }), { ms: 0, missing: [{ reason: 'dead' }] })
})

test('client.message() reports an incomplete body, not an unreachable peer, if the link is too slow', async (t) => {
  const { sim, send } = await scene(t)
  sim.setFaults({ bytesPerSecond: 500_000 }, { to: 'bravo' })
  const text = 'x'.repeat(2_000_000)
  t.like(await send(text), {
    missing: [{ reason: 'not-sent', text: 'The whole body did not get there in time' }],
  })
  t.like(await send(text, { timeout: 20_000 }), { ok: true })
})

test("client.message() returns the error of its own node's handler as handlerError", async (t) => {
  const { sim, send } = await scene(t)
  sim.node('alpha').handle('message', () => Promise.reject(new Error('disk full')))
  t.like(await send('x'), { ok: false, handlerError: 'disk full' })
})

test('message listeners get the full text, and the log truncates it without splitting a character', async (t) => {
  const { sim, send } = await scene(t)
  const heard = {}
  for (const name of sim.names)
    sim.node(name).on('message', (event) => Object.assign(heard, { [name]: event }))
  sim.node('alpha').handle('message', () => {})
  const body = `${'x'.repeat(199)}😀 and more`
  await send(body)
  t.like(heard, { alpha: { body }, bravo: { from: 'alpha', body } })
  t.regex(heard.alpha.from, /^client-/)
  t.regex(sim.trace.join('\n'), /message from alpha: x{199}…/)
})
