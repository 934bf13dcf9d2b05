/** Whole nodes on links that have not proved fast: how large their frames are, and what users see of it. */

import test from 'ava'
import type { Node } from '../../../src/node/api/node.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

async function cold() {
  const mesh = new CountedMesh()
  const [alpha, bravo] = (await mesh.startCold('alpha', 'bravo')) as [Node, Node]
  bravo.handle('echo', (body) => body)
  /** The largest ZeroMQ message that these operations cause, and their results. */
  const run = async (operations: Promise<unknown>[]) => {
    await mesh.settle()
    const sizes = mesh.takeSent().map(({ frames }) => Buffer.concat(frames).length)
    return { largestBytes: Math.max(...sizes), results: await Promise.all(operations) }
  }
  return { alpha, bravo, run }
}

for (const sizeBytes of [9000, 250_000]) {
  test(`K18, K19: a request and a reply of ${sizeBytes} bytes are fragmented on a new link, but not later`, async (t) => {
    const { alpha, run } = await cold()
    const body = Buffer.from(Array.from({ length: sizeBytes }, (_, index) => index % 251))
    const first = await run([alpha.call('echo', body, { to: 'bravo' })])
    t.true(first.largestBytes <= 4096, `${first.largestBytes} bytes`)
    t.true(body.equals(first.results[0] as Buffer))
    const second = await run([alpha.call('echo', body, { to: 'bravo' })])
    t.true(second.largestBytes > sizeBytes)
  })
}

test('K18: on a new link, small messages are sent in batches of at most 4096 bytes', async (t) => {
  const { alpha, bravo, run } = await cold()
  bravo.handle('note', () => {})
  const notes = Array.from({ length: 40 }, () => alpha.send('note', Buffer.alloc(1000), { to: 'bravo' }))
  t.true((await run(notes)).largestBytes <= 4096)
})

test('K18: one-way messages keep their order, whether or not they are fragmented', async (t) => {
  const { alpha, bravo, run } = await cold()
  const seen: number[] = []
  bravo.handle('note', (body: Buffer) => void seen.push(body.length))
  const sizes = [300_000, 1, 9000, 50_000, 2, 20_000, 30_000, 40_000, 500_000, 3]
  await run(sizes.map((size) => alpha.send('note', Buffer.alloc(size), { to: 'bravo' })))
  t.deepEqual(seen, sizes)
})

test('K19: the first large transfer on a fast link switches from small fragments to larger frames', async (t) => {
  const { alpha, run } = await cold()
  const body = Buffer.alloc(2 ** 20, 'image')
  const { results } = await run([alpha.call('echo', body, { to: 'bravo' })])
  t.true(body.equals(results[0]))
  const { framesSent, framesReceived } = alpha.status().counters
  t.true(framesSent + framesReceived < 200, `${framesSent} and ${framesReceived} frames`)
})

test('K19: a first reply below the chunking threshold also switches from small fragments to larger frames', async (t) => {
  const { alpha, bravo, run } = await cold()
  const report = Buffer.alloc(450_000, 'row')
  bravo.handle('report', () => report)
  const { results } = await run([alpha.call('report', null, { to: 'bravo' })])
  t.true(report.equals(results[0]))
  const { framesSent } = bravo.status().counters
  t.true(framesSent < 110, `${framesSent} frames`)
})
