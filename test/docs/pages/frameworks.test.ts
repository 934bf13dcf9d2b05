/** The code of the guide to frameworks does what the guide says. Next.js itself does not run here. */

import 'reflect-metadata'
import { existsSync } from 'node:fs'
import { Logger } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { transformSync } from 'esbuild'
import { lastValueFrom } from 'rxjs'
import { ZmqnetClient } from '../../../src/integrations/nest/index.ts'
import { moduleOf } from '../../integrations/nest/application.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

Logger.overrideLogger(false)

async function shop(t) {
  const node = await libraryFor(t).createNode({ network: 'shop' })
  node.handle('price', (id) => ({ id, cents: 250 }))
  return node
}

testPage('docs/guides/frameworks.md', {
  MailController: async (t, code) => {
    const proxy = new ZmqnetClient(await shop(t))
    const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } }
    const compiled = transformSync(code, { loader: 'ts', tsconfigRaw }).code
    const { value: app, printed } = await evaluate(t, compiled, {}, 'app')
    t.is(await lastValueFrom(proxy.send({ cmd: 'sum' }, [1, 2])), 3)
    proxy.emit('order.placed', { id: 7 })
    t.deepEqual(await printed.first(1), ['mail for order 7'])
    await app.close()
  },
  MeshModule: async (t, code) => {
    await shop(t)
    const { value } = await evaluate(t, code, {}, 'MeshModule')
    const app = await NestFactory.createApplicationContext(moduleOf({}, { imports: [value] }), {
      logger: false,
    })
    t.like(await lastValueFrom(app.get('MESH').send('price', 'tea')), { cents: 250 })
    await app.close()
  },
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
    for await (const { value } of orders) return t.deepEqual(value, { id: 7 })
  },
})
