/** The option `closeOnSignals`, in real processes. */

import test from 'ava'
import { connect, createNode } from '../../../src/index.ts'
import { startProgram } from '../../support/child.ts'
import { skipsWithout } from '../../support/skip.ts'

/** A node with a call that ends at the end of stdin, a client, and a timer that would hold the process. */
async function startWorker(t, option: string, more = '') {
  const code = `
    import { once } from 'node:events'
    import { connect, createNode } from '${new URL('../../../library/index.js', import.meta.url)}'
    const log = { info: (text) => console.log(text), debug() {}, warn() {}, error() {} }
    const node = await createNode({ name: 'alpha', bind: '127.0.0.1:0', seeds: [], log, closeOnSignals: ${option} })
    const client = await connect({ seeds: [node.address], closeOnSignals: ${option} })
    setInterval(() => {}, 1000)
    ${more}
    node.handle('work', async () => {
      console.log('running')
      await once(process.stdin.resume(), 'end')
      return 'finished'
    })
    client.call('work', undefined, { deadline: 60_000 }).then(console.log, () => {})`
  const worker = startProgram(t, process.execPath, ['--input-type=module', '-e', code])
  await worker.until((out) => out.includes('running'), 'work')
  return worker
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  test.serial(
    `with closeOnSignals, ${signal} lets running calls finish, and exits with 0 after the last node closes`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      const idle = `await createNode({ name: 'idle', bind: '127.0.0.1:0', seeds: [], log, closeOnSignals: true })`
      const worker = await startWorker(t, 'true', idle)
      worker.kill(signal)
      await worker.until((out) => out.includes('idle is closed'), 'end of the idle node')
      worker.endInput()
      const { code, out } = await worker.ended()
      t.is(code, 0)
      t.true(out.includes('finished\n') && out.includes('alpha is closed'), out)
    },
  )
}

test.serial('with closeOnSignals, a second signal exits immediately with code 130', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const worker = await startWorker(t, '{ drain: 600_000 }')
  worker.kill('SIGTERM')
  await worker.until((out) => out.includes('alpha is closing'), 'closing')
  t.like(await worker.end('SIGINT'), { code: 130 })
})

test.serial(
  'closeOnSignals.drain limits the wait, and without closeOnSignals SIGTERM kills the process',
  async (t) => {
    if (skipsWithout(t, 'signals')) return
    t.like(await (await startWorker(t, '{ drain: 0 }')).end('SIGTERM'), { code: 0 })
    t.like(await (await startWorker(t, 'undefined')).end('SIGTERM'), { signal: 'SIGTERM' })
  },
)

test.serial(
  'nodes and clients with closeOnSignals share one SIGTERM listener, which the last close() removes',
  async (t) => {
    const before = process.listenerCount('SIGTERM')
    const node = await createNode({ bind: '127.0.0.1:0', seeds: [], closeOnSignals: true })
    const client = await connect({ seeds: [node.address], closeOnSignals: true })
    await client.close()
    t.is(process.listenerCount('SIGTERM'), before + 1)
    await node.close()
    await new Promise(setImmediate)
    t.is(process.listenerCount('SIGTERM'), before)
  },
)

test('an invalid closeOnSignals value fails with CONFIG and describes the expected form', async (t) => {
  for (const closeOnSignals of ['yes', 5000, null, { drian: 5 }, { drain: '5s' }, { drain: -1 }]) {
    const expected = { code: 'CONFIG', message: /closeOnSignals.*expected/s }
    await t.throwsAsync(createNode({ bind: '127.0.0.1:0', closeOnSignals }), expected)
    await t.throwsAsync(connect({ seeds: ['127.0.0.1:1'], closeOnSignals }), expected)
  }
})
