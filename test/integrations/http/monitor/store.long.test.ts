/** The store on the live page and in the metrics. */

import test from 'ava'
import { createNode } from '../../../../src/index.ts'
import { createMetrics } from '../../../../src/integrations/http/monitor/metrics.ts'
import { MeshView } from '../../../../src/monitor/mesh-view.ts'
import { makeFolder } from '../../../cli/processes.ts'
import { freePorts, HANGS_MS, until } from '../../../support/mesh.ts'

async function startLone(t, options = {}) {
  const node = await createNode({ name: 'alpha', bind: '127.0.0.1:0', ...options })
  t.teardown(() => node.close({ drain: 0 }))
  // The view waits only a short time for a store that is still opening.
  if (options.store && !options.storeId) await node.store.get('a', { deadline: HANGS_MS })
  const look = async () => JSON.parse(String(await new MeshView(node).json()))
  return { node, look, measure: createMetrics(node) }
}

test('MeshView and the metrics show the store and the locks that are held', async (t) => {
  const { node, look, measure } = await startLone(t, { store: { dir: await makeFolder(t) } })
  await node.store.lock('night', async ({ token }) => {
    const { store, findings } = await look()
    t.like(store, { servers: [{ name: 'alpha', engine: 'lmdb' }], locks: [{ name: 'night', token }] })
    t.deepEqual(findings, [])
    t.regex(await measure(), /^zmqnet_store_usable 1$.*^zmqnet_locks_held 1$/ms)
  })
})

test('an unusable store is the first finding of MeshView, with a remedy', async (t) => {
  const wrong = { store: { dir: await makeFolder(t) }, storeId: '0123456789abcdef' }
  const { node, look, measure } = await startLone(t, wrong)
  const isOpened = () => node.status().events.some(({ text }) => text.includes(wrong.storeId))
  await until(isOpened, 'the store has been opened and refused')
  const [headline] = (await look()).findings
  t.like(headline, { level: 'bad', label: 'store' })
  t.regex(`${headline.text} ${headline.detail}`, /0123456789abcdef.*To fix it: \w/)
  t.regex(await measure(), /^zmqnet_store_usable 0$/m)
})

test('MeshView reports no problem when a member that served the store has left and another serves it', async (t) => {
  const store = { dir: await makeFolder(t) }
  // A member that has left is remembered only when it is in the list.
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const { node: bravo } = await startLone(t, { store, name: 'bravo', bind: address })
  const { node, look, measure } = await startLone(t, {
    store,
    peers: { peers: [{ name: 'bravo', address }] },
  })
  const events = node.events()
  while ((await node.store.status()).servers.length < 2) await events.next()
  await bravo.close()
  for await (const { kind } of events) if (kind === 'peer:left') break
  t.like(await look(), { findingCount: 0, store: { servers: [{ name: 'alpha' }, { problem: 'has left' }] } })
  t.regex(await measure(), /^zmqnet_store_server_problems 0$/m)
})

test('without a store, MeshView and the metrics contain no store or lock entries', async (t) => {
  const { look, measure } = await startLone(t)
  t.false('store' in (await look()))
  t.notRegex(await measure(), /zmqnet_(store|locks)/)
})
