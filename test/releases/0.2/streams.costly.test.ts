/** Streams in a mesh that still has nodes of release 0.2. */

import { Readable } from 'node:stream'
import test from 'ava'
import { HANGS_MS, local } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'

const withRelease = loadRelease('0.2')

test(
  'F7: stream() gets one item from a 0.2 handler; uploads to 0.2 and its calls to a generator fail',
  withRelease,
  async (t, release) => {
    const old = await release.library.createNode({ name: 'old', bind: local(0), seeds: [] })
    const node = await today.library.createNode({ name: 'new', bind: local(0), seeds: [old.address] })
    const client = await today.library.connect('old', { seeds: [old.address] })
    t.teardown(() => Promise.all([client, node, old].map((each) => each.close({ drain: 0 }))))
    old.handle('greet', (name) => `hello ${name}`)
    node.handle('count', async function* () {
      yield 1
    })
    await Promise.all([node.ready(HANGS_MS), old.ready(HANGS_MS)])
    const options = { wait: HANGS_MS }
    for (const reader of [node, client]) {
      t.deepEqual(await Readable.from(reader.stream('greet', 'you', options)).toArray(), ['hello you'])
      await t.throwsAsync(reader.call('greet', 'you', { ...options, input: [1] }), { message: /0\.[23]/ })
    }
    await t.throwsAsync(old.call('count', 1, options), { message: /read it with stream\(\)/ })
  },
)
