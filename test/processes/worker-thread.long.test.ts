/** A node in a worker thread: however the worker ends, the program around it goes on. */

import test from 'ava'
import { runOk } from '../support/child.ts'
import { HANGS_MS, peersOf } from '../support/mesh.ts'

const LIBRARY = new URL('../../src/index.js', import.meta.url).href

const ENDS = {
  throws: "throw new Error('a fault in the worker')",
  'calls process.exit()': 'process.exit(0)',
  'calls process.exit() after its node was closed': 'await node.close(); process.exit(0)',
}

for (const [how, end] of Object.entries(ENDS)) {
  test(`the main thread survives when a worker thread with a node ${how}`, async (t) => {
    const peers = JSON.stringify(await peersOf(['alpha', 'bravo']))
    const worker = `
      import(${JSON.stringify(LIBRARY)}).then(async ({ createNode }) => {
        const node = await createNode({ name: 'alpha', peers: ${peers} })
        ${end}
      })`
    const program = `
      const worker = new (require('node:worker_threads').Worker)(${JSON.stringify(worker)}, { eval: true })
      worker.on('error', () => undefined)
      worker.on('exit', () => setImmediate(() => console.log('the program goes on')))`
    const { out } = await runOk(process.execPath, ['-e', program], { cwd: '.', deadlineMs: HANGS_MS })
    t.is(out, 'the program goes on\n')
  })
}

test('the main thread survives when a worker thread exits during transfers of large bodies', async (t) => {
  const peers = JSON.stringify(await peersOf(['alpha', 'bravo']))
  const worker = `
    import(${JSON.stringify(LIBRARY)}).then(async ({ createNode }) => {
      const node = await createNode({ name: 'alpha', peers: ${peers} })
      const options = { to: 'bravo', onProgress: () => process.exit(0) }
      for (let count = 0; count < 20; count += 1) node.call('echo', Buffer.alloc(5_000_000), options)
    })`
  const program = `
    const { once } = require('node:events')
    const { Worker } = require('node:worker_threads')
    import(${JSON.stringify(LIBRARY)}).then(async ({ createNode }) => {
      const node = await createNode({ name: 'bravo', peers: ${peers} })
      node.handle('echo', (body) => body)
      for (let count = 0; count < 4; count += 1)
        await once(new Worker(${JSON.stringify(worker)}, { eval: true }), 'exit')
      await node.close()
      console.log('the program goes on')
    })`
  // Each of the workers fills 200 MB, which takes a busy machine more than 5 s.
  const { out } = await runOk(process.execPath, ['-e', program], { cwd: '.', deadlineMs: 3 * HANGS_MS })
  t.is(out, 'the program goes on\n')
})

test('worker.terminate() is safe for a worker thread whose node uses direct sockets', async (t) => {
  const peers = JSON.stringify(await peersOf(['alpha', 'bravo']))
  const worker = `
    import(${JSON.stringify(LIBRARY)}).then(async ({ createNode }) => {
      await createNode({ name: 'alpha', peers: ${peers}, sockets: 'direct' })
      require('node:worker_threads').parentPort.postMessage('runs')
    })`
  const program = `
    const worker = new (require('node:worker_threads').Worker)(${JSON.stringify(worker)}, { eval: true })
    worker.on('message', () => worker.terminate().then(() => console.log('the program goes on')))`
  const { out } = await runOk(process.execPath, ['-e', program], { cwd: '.', deadlineMs: HANGS_MS })
  t.is(out, 'the program goes on\n')
})

test('a node defaults to direct sockets in a Nitro thread, and logs a terminate() hint in other worker threads', async (t) => {
  const worker = `
    import(${JSON.stringify(LIBRARY)}).then(async ({ createNode }) => {
      const { parentPort, workerData } = require('node:worker_threads')
      const lines = []
      const log = { debug() {}, info: (line) => lines.push(line), warn() {}, error() {} }
      const node = await createNode({ name: 'alpha', peers: ${JSON.stringify(await peersOf(['alpha']))}, log, sockets: workerData?.sockets })
      const { sockets } = node.status()
      if (sockets === 'libzmq') await node.close()
      parentPort.postMessage(sockets + ' ' + lines.some((line) => line.includes('worker.terminate()')))
    })`
  const program = `(async () => {
    const nitro = { NITRO_DEV_WORKER_ID: '1' }
    const named = ['Nitro_0', 'nitro-vite', 'nitrogen'].map((name) => [{}, { name }])
    for (const [env, workerData] of [[nitro], [nitro, { sockets: 'libzmq' }], [{}], ...named]) {
      const options = { eval: true, env: { ...process.env, ...env }, workerData }
      const worker = new (require('node:worker_threads').Worker)(${JSON.stringify(worker)}, options)
      console.log(...(await require('node:events').once(worker, 'message')))
      await worker.terminate()
    }
  })()`
  const { out } = await runOk(process.execPath, ['-e', program], { cwd: '.', deadlineMs: HANGS_MS })
  t.is(out, 'direct false\nlibzmq false\nlibzmq true\ndirect false\ndirect false\nlibzmq true\n')
})
