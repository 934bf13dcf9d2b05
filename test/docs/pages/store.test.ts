/** The code of the guide to the store does what the guide says. */

import type { ExecutionContext } from 'ava'
import { type NodeOptions, ZmqnetError } from '../../../src/index.ts'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

async function farm(t: ExecutionContext) {
  const node = await libraryFor(t).createNode({ network: 'farm', store: true })
  await node.store.put('settings/limit', 600, { deadline: HANGS_MS })
  return { node }
}

testPage(
  'docs/guides/store.md',
  {
    'store.watch(': async (t, code) => {
      const { node } = await farm(t)
      const steps = [
        () => node.store.put('settings/beta', true),
        () => node.store.delete('settings/limit'),
        () => node.close(),
      ]
      const states: unknown[] = []
      const log = (state: unknown) => void steps[states.push(state) - 1]?.()
      await evaluate(t, code, { node, console: { log } })
      t.deepEqual(states, [
        { 'settings/limit': 600 },
        { 'settings/limit': 600, 'settings/beta': true },
        { 'settings/beta': true },
      ])
    },
    'error.outcome': async (t, code) => {
      const { node } = await farm(t)
      await node.close()
      t.deepEqual((await evaluate(t, code, { node })).printed.lines, ['nothing was written'])
      const put = () =>
        Promise.reject(new ZmqnetError({ code: 'TIMEOUT', message: 'No answer', outcome: 'unknown' }))
      const { printed } = await evaluate(t, code, { node: { store: { put } } })
      t.deepEqual(printed.lines, ['it may have been written'])
    },
    '/var/lib/farm': async (t, code) => {
      await evaluate(t, code.replace("'/var/lib/farm'", JSON.stringify(temporaryFolder(t))))
      const other = await libraryFor(t).createNode({ network: 'farm' })
      await other.store.put('a', 1, { deadline: HANGS_MS })
      t.like(await other.store.get('a'), { value: 1 })
    },
    // No node starts, because it would dial these hosts. test/features/store/guide.test.ts has a real etcd.
    'etcdStore(': async (t, code) => {
      const { value } = await evaluate(t, code, { createNode: (options: NodeOptions) => options }, 'node')
      t.is(value.store.kind, 'etcd')
      t.regex(value.store.location, /10\.0\.0\.1.*10\.0\.0\.3/)
    },
  },
  farm,
)
