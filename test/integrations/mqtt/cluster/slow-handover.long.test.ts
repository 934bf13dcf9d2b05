/** A planned stop beside a successor that is slow, or fails in between (Q8, E7). */

import test from 'ava'
import { nextTransfer } from '../../../../src/integrations/mqtt/cluster/handover/outgoing.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { quiet, signal, until } from '../../../support/mesh.ts'
import { oneEndpoint, serveAll, subscriber, twoEndpoints } from '../endpoint-scene.ts'
import { aroundPages, nodesOf, sleeper, wake } from './scene.ts'

/** Longer than two searches for a session. */
const SLOW_MS = 4500

test('Q8: a failed handover batch is retried, and no session is lost', async (t) => {
  const [alpha, bravo] = await twoEndpoints(t)
  const ids = Array.from({ length: 250 }, (_, index) => `valve-${index}`)
  for (const clientId of ids) await (await subscriber(t, alpha, { clientId, clean: false })).client.endAsync()
  const steps = []
  aroundPages(alpha, (step, send) => (steps.push(step) === 4 ? Promise.reject(new Error('cut')) : send()))
  await alpha.node.close()
  t.deepEqual(steps, ['probe', 'listen', 'end', 'listen', 'probe', 'listen', 'end'])
  for (const clientId of ids) t.true((await wake(t, bravo, { clientId })).isPresent)
})

test('Q8: a connecting device waits for its session while the endpoint that holds it is slow', async (t) => {
  const [alpha, bravo] = await twoEndpoints(t)
  await sleeper(t, alpha)
  const released = signal()
  aroundPages(alpha, (_, send) => released.promise.then(send))
  const host = hostOf(bravo.node)
  const call = host.call.bind(host)
  host.call = (verb, ...rest) =>
    verb.endsWith('.claim') ? released.promise.then(() => call(verb, ...rest)) : call(verb, ...rest)
  const [closed, woken] = [alpha.node.close(), wake(t, bravo)]
  await quiet(SLOW_MS)
  released.resolve()
  t.true((await woken).isPresent)
  await closed
})

test('E7: close() hands over retained values without waiting for the MQTT session handover', async (t) => {
  const [alpha] = await serveAll(await nodesOf(t, ['alpha', 'bravo']), { topics: 'home/#' })
  await sleeper(t, alpha, { filter: 'home/#' })
  await alpha.node.publish('config', 1, { retain: true })
  const released = signal()
  aroundPages(alpha, (_, send) => released.promise.then(send))
  const closed = alpha.node.close({ drain: 60_000 })
  t.true(await until(() => Number.isFinite(hostOf(alpha.node).handovers.progressAt), 'a page is confirmed'))
  released.resolve()
  await closed
})

test('Q8: close() logs a warning for a lost persistent session, even if its queue is empty', async (t) => {
  const alpha = await oneEndpoint(t)
  await sleeper(t, alpha)
  await subscriber(t, alpha)
  await alpha.node.close()
  t.is(alpha.log.matching(/^warn Persistent MQTT sessions .* are lost: 1;/).length, 1)
})

test('Q8: nextTransfer limits a batch by size, but counts a message shared by many sessions once', (t) => {
  const image = () => ({ payload: { length: 600_000 } })
  const sessionWith = (message) => ({
    bytes: 600_000,
    subscriptions: new Map(),
    pending: () => [{ item: { message } }],
  })
  t.is(nextTransfer(Array.from({ length: 300 }, image).map(sessionWith)).length, 2)
  t.is(nextTransfer(Array(300).fill(image()).map(sessionWith)).length, 300)
})
