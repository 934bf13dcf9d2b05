/** The live page of today in a mesh with a node of release 0.2, which has no figures. */

import test from 'ava'
import type { Mesh } from '../../../src/monitor/mesh.ts'
import { MeshView } from '../../../src/monitor/mesh-view.ts'
import { HANGS_MS, local, startNode } from '../../support/mesh.ts'
import { loadRelease } from '../../support/release.ts'

const withRelease = loadRelease('0.2')

test(
  'the live page lists a 0.2 member without statistics, and reports its failing calls',
  withRelease,
  async (t, { library }) => {
    const old = await library.createNode({ name: 'old', bind: local(0) })
    t.teardown(() => old.close({ drain: 0 }))
    old.handle('fail', () => Promise.reject(new Error('no stock')), { concurrency: 2 })
    const node = await startNode(t, { name: 'new', bind: local(0), seeds: [old.address] })
    await node.ready(HANGS_MS)
    await t.throwsAsync(node.call('fail', 1, { to: 'old' }))
    const { members, findings, verbs } = JSON.parse(String(await new MeshView(node).json())) as Mesh
    t.like(members[1], { name: 'old', silent: '', hasFigures: false })
    t.like(verbs, [{ verb: 'fail', places: 2 }])
    t.deepEqual(
      findings.map(({ text }) => text),
      ['All calls of "fail" fail: HANDLER_FAILED', 'old reports that a handler failed'],
    )
  },
)
