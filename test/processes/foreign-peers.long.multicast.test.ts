/** A node beside another network's peers file (D7). It uses the default ports, so it needs a namespace. */

import test from 'ava'
import { createNode } from '../../src/index.ts'
import { MeshView } from '../../src/monitor/mesh-view.ts'
import { peersOf, until } from '../support/mesh.ts'

test('D7: a node finds its network beside a foreign file, whose absent nodes are no finding', async (t) => {
  const network = `farm-${process.pid}`
  const log = { debug() {}, info() {}, warn() {}, error() {} }
  const peers = { ...(await peersOf(['alpha'])), path: 'peers.json', foundIn: 'the working directory' }
  await using program = await createNode({ name: 'program', network, seeds: [] })
  await using worker = await createNode({ name: 'worker', network, peers, watch: false, log })
  const isLinked = (node) => node.peers().some(({ link }) => link === 'open')
  await until(() => [program, worker].every(isLinked), 'both are linked')
  await until(() => worker.peers().some(({ state, ended }) => state === 'dead' && ended), 'alpha is dead')
  const { findings } = JSON.parse(String(await new MeshView(worker).json()))
  t.false(findings.some(({ members }) => members?.includes('alpha')))
})
