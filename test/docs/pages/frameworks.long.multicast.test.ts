/** The code of the guide to frameworks does what the guide says. Next.js and Vite do not run here. */

import { existsSync } from 'node:fs'
import { evaluate, libraryFor, testPage } from '../page.ts'

async function shop(t) {
  const node = await libraryFor(t).createNode({ network: 'shop' })
  node.handle('price', (id) => ({ id, cents: 250 }))
  return node
}

testPage('docs/guides/frameworks.md', {
  'lib/mesh.js': async (t, code) => {
    await shop(t)
    const scope = { globalThis: {} }
    const loads = [await evaluate(t, code, scope, 'mesh()'), await evaluate(t, code, scope, 'mesh()')]
    t.true(loads[0].value === loads[1].value)
    t.like(await loads[0].value.call('price', 'tea'), { cents: 250 })
  },
  'next.config.mjs': async (t, code) => {
    const { value } = await evaluate(t, code.replace('export default', 'const config ='), {}, 'config')
    t.true(existsSync(value.outputFileTracingIncludes['/**'][0].replace('**', 'manifest.json')))
  },
  'src/worker.js': async (t, code) => {
    const scope = { globalThis: {} }
    const first = await evaluate(t, code, scope, 'node')
    const edited = await evaluate(t, code.replace('250', '300'), scope, 'node')
    t.true(first.value === edited.value)
    t.like(await first.value.call('price', 'tea'), { cents: 300 })
  },
  'Fastify()': async (t, code) => {
    await shop(t)
    const listeners = {}
    const once = (signal, listener) => Object.assign(listeners, { [signal]: listener })
    const { value } = await evaluate(t, code, { process: { env: { PORT: '0' }, once } }, '{ app, node }')
    t.deepEqual((await value.app.inject('/price/tea')).json(), { id: 'tea', cents: 250 })
    await listeners.SIGTERM()
    await t.throwsAsync(value.node.call('price'), { code: 'CLOSED' })
  },
  'handler(order)': async (t, code) => {
    const orders = await (await shop(t)).subscribe('order.placed')
    await evaluate(t, code, {}, 'handler({ id: 7 })')
    t.deepEqual((await orders.next()).value.value, { id: 7 })
    await orders.return()
  },
})
