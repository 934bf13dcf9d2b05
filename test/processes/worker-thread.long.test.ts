/** A node in a worker thread: however the worker ends, the program around it goes on. */

import test from 'ava'
import { Authority } from '../../src/index.ts'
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
        const node = await createNode({ name: 'alpha', peers: ${peers}, sockets: 'libzmq' })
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
      const node = await createNode({ name: 'alpha', peers: ${peers}, sockets: 'libzmq' })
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

for (const mode of ['plain', 'secure'])
  test(`worker.terminate() of a thread with a ${mode} node and a client ends no process`, async (t) => {
    const authority = mode === 'secure' ? Authority.create('threads') : undefined
    const ofNode = { name: 'alpha', bind: '127.0.0.1:0', seeds: [], invite: authority?.invite('alpha').line }
    const ofClient = { invite: authority?.invite('tool', { client: true }).line }
    const worker = `
      import(${JSON.stringify(LIBRARY)}).then(async ({ connect, createNode }) => {
        const node = await createNode(${JSON.stringify(ofNode)})
        await connect({ seeds: [node.address], ...${JSON.stringify(ofClient)} })
        require('node:worker_threads').parentPort.postMessage(node.status().sockets)
      })`
    const program = `
      const worker = new (require('node:worker_threads').Worker)(${JSON.stringify(worker)}, { eval: true })
      worker.on('message', (sockets) => worker.terminate().then(() => console.log(sockets)))`
    const { out } = await runOk(process.execPath, ['-e', program], { cwd: '.', deadlineMs: HANGS_MS })
    t.is(out, 'direct\n')
  })
