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

for (const [signal, exitCode] of Object.entries({ SIGINT: 130, SIGTERM: 0 })) {
  test.serial(
    `with closeOnSignals, ${signal} lets running calls finish, and exits with ${exitCode} after the last node closes`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      const idle = `await createNode({ name: 'idle', bind: '127.0.0.1:0', seeds: [], log, closeOnSignals: true })`
      const worker = await startWorker(t, 'true', idle)
      worker.kill(signal)
      await worker.until((out) => out.includes('idle is closed'), 'end of the idle node')
      worker.endInput()
      const { code, out } = await worker.ended()
      t.is(code, exitCode)
      t.true(out.includes('finished\n') && out.includes('alpha is closed'), out)
    },
  )
}

test.serial('with closeOnSignals, SIGINT keeps an exit code that the program has set', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const worker = await startWorker(t, '{ drain: 0 }', 'process.exitCode = 7')
  t.like(await worker.end('SIGINT'), { code: 7 })
})

test.serial("with closeOnSignals, the process waits for the program's own signal listener", async (t) => {
  if (skipsWithout(t, 'signals')) return
  const cleanup = `process.once('SIGTERM', async () => {
    const resumed = once(process, 'SIGUSR2')
    await node.close()
    await client.close()
    console.log('cleans up')
    await resumed
    console.log('cleaned up')
    process.exit(5)
  })`
  const worker = await startWorker(t, 'true', cleanup)
  worker.kill('SIGTERM')
  await worker.until((out) => out.includes('alpha is closing'), 'closing')
  worker.endInput()
  await worker.until((out) => out.includes('cleans up'), 'the cleanup')
  const { code, out } = await worker.end('SIGUSR2')
  t.deepEqual([code, out.includes('cleaned up')], [5, true])
})

test.serial('with closeOnSignals, a process with its own signal listener ends with the drain', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const worker = await startWorker(t, '{ drain: 300 }', "process.on('SIGTERM', () => {})")
  t.like(await worker.end('SIGTERM'), { code: 0 })
})

test.serial(
  'with closeOnSignals, a script that SIGINT interrupts exits with 130, not with CLOSED',
  async (t) => {
    if (skipsWithout(t, 'signals')) return
    const script = `void (async () => { for (;;) await node.call('zmqnet.echo', 1, { to: 'alpha' }).then(() => node.publish('t', 1)) })()`
    const worker = await startWorker(t, '{ drain: 300 }', script)
    t.like(await worker.end('SIGINT'), { code: 130 })
  },
)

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
