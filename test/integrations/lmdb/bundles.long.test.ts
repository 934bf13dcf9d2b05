/** The bundles find the program of the embedded engine, and it runs in the format of their folder. */

import { once } from 'node:events'
import test from 'ava'
import { receiveFrames } from '../../../src/integrations/lmdb/messages.ts'
import { Scene } from './scene.ts'

for (const [type, load] of [
  ['module', `await import('zmqnet')`],
  ['commonjs', `require('zmqnet')`],
])
  test(`a program with --input-type=${type} uses the bundled embedded store, and exits by itself`, async (t) => {
    const scene = new Scene(t)
    const text = `(async () => {
      const { createNode } = ${load}
      const node = await createNode({ network: 'lmdb-${type}-${process.pid}', store: { dir: process.argv[1] } })
      await node.store.put('a', 'kept')
      console.log((await node.store.get('a')).value)
      await node.close()
    })()`
    const program = scene.start([process.execPath, `--input-type=${type}`, '-e', text, scene.dir])
    t.is(await program.line(), 'kept')
    t.like(await program.ended(), { code: 0, signal: null })
  })

test("the CLI bundle's lmdb-process.js opens a store", async (t) => {
  const scene = new Scene(t)
  const settings = { dir: scene.dir, history: { revisions: 1, bytes: 1 } }
  const command = [process.execPath, 'dist/command/lmdb-process.js', JSON.stringify(settings)]
  const { process: child } = scene.start(command, { stdio: ['ignore', 'pipe', 'inherit', 'pipe', 'pipe'] })
  receiveFrames(child.stdio[3], (report) => child.emit('report', report))
  t.like((await once(child, 'report'))[0], { kind: 'open', known: { revision: 0 } })
})
