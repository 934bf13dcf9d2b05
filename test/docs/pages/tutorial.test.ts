/** What the tutorial adds to its worker. test/processes/tutorial.test.ts follows the whole page. */

import { EventEmitter } from 'node:events'
import { evaluate, libraryFor, testPage } from '../page.ts'

testPage('docs/start/tutorial.md', {
  SIGTERM: async (t, code) => {
    const { createNode } = libraryFor(t)
    const worker = await createNode({ name: 'worker-a', network: 'farm' })
    const process = new EventEmitter()
    const { printed } = await evaluate(t, code, { worker, process })
    const caller = await createNode({ network: 'farm', needs: ['square'] })
    worker.handle('square', async (number: number) => {
      process.emit('SIGTERM')
      await caller.call('zmqnet.echo', 'the work', { to: caller.name })
      t.deepEqual(printed.lines, [])
      return number ** 2
    })
    await caller.ready()
    t.is(await caller.call('square', 7), 49)
    t.deepEqual(await printed.first(1), ['worker-a has finished its jobs'])
  },
})
