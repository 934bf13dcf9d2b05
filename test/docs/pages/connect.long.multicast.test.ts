/** The programs of the page about connecting nodes. */

import type { NodeOptions } from '../../../src/index.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

testPage('docs/operate/connect.md', {
  'seeds:': async (t, code) => {
    const library = libraryFor(t)
    const seed = await library.createNode({ name: 'alpha', network: 'farm', bind: '127.0.0.1:0' })
    const [, port] = /:(\d+)$/.exec(seed.address) ?? []
    // The machines of the page become this one: its address, and its name.
    const createNode = (options: NodeOptions) =>
      library.createNode({
        ...options,
        bind: '127.0.0.1:0',
        seeds: [`127.0.0.1:${port}`, `localhost:${port}`],
      })
    const { value } = await evaluate(t, code, { createNode }, 'node.status().peers.map(({ name }) => name)')
    t.deepEqual(value, ['alpha'])
  },
})
