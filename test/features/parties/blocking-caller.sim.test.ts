/** Calls of a caller that blocks its event loop, and reads between turns. */

import test from 'ava'
import { withFeatures } from '../../../src/assembly.ts'
import { hostOf } from '../../../src/node/host.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

const TURN_MS = 50
const IDS = [...Array(16).keys()]

/** Makes all calls at once, and returns their replies or error codes. */
async function callAll(names, serve) {
  const mesh = new CountedMesh({ caller: { turnMs: () => TURN_MS } })
  const [first, ...workers] = await mesh.start('caller', ...names)
  const [caller, outcomes] = [withFeatures(first), []]
  for (const node of workers) serve({ mesh, host: hostOf(node), node: withFeatures(node) })
  await mesh.run(caller.ready())
  await mesh.advance(400)
  const read = mesh.holdReading('caller')
  for (const id of IDS)
    void caller
      .call('work', id)
      .catch(({ code }) => code)
      .then((outcome) => outcomes.push(outcome))
  for (let ms = 0; ms <= (IDS.length + 1) * TURN_MS; ms += 10) {
    if (ms % TURN_MS === 0) read()
    await mesh.turn()
    await mesh.advance(10)
  }
  return outcomes
}

for (const concurrency of [1, 2])
  test(`V20: a blocking caller's calls start in order at a single worker with concurrency ${concurrency}`, async (t) => {
    const started = []
    await callAll(['worker'], ({ node, host }) =>
      node.handle('work', (id) => started.push(id) && host.pause(30), { concurrency }),
    )
    t.deepEqual(started, IDS)
  })

test('V20: no call queues behind a blocked worker with concurrency 1 while another worker is idle', async (t) => {
  const outcomes = await callAll(['one', 'other'], ({ node, mesh }) => {
    const work = (id) => {
      if (id !== 2) return id
      mesh.holdReading(node.name)
      return new Promise(() => {})
    }
    node.handle('work', work, { concurrency: 1 })
  })
  t.deepEqual(new Set(outcomes), new Set(IDS.filter((id) => id !== 2)))
})

test('a call rejects with INVALID_BODY if its schema reports an issue whose path is null', async (t) => {
  const body = { '~standard': { validate: () => ({ issues: [{ message: 'wrong', path: null }] }) } }
  const outcomes = await callAll(['worker'], ({ node }) => node.handle('work', () => {}, { body }))
  t.deepEqual([...new Set(outcomes)], ['INVALID_BODY'])
})
