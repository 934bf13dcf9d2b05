/** A node beside another network's peers file (D7). It uses the default ports, so it needs a namespace. */

import test from 'ava'
import { createNode } from '../../src/index.ts'
import { MeshView } from '../../src/monitor/mesh-view.ts'
import { peersOf, until } from '../support/mesh.ts'

test("D7: a node with another network's peers file finds its own network, and reports no absent listed node", async (t) => {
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

for (const [sharing, expected] of [
  ['no address', []],
  ['an address', ['other']],
] as const)
  test(`D7: local discovery links to ${expected.length} nodes if the two peers files have ${sharing} in common`, async (t) => {
    const network = `farm-${process.pid}-${expected.length}`
    const log = { debug() {}, info() {}, warn() {}, error() {} }
    const { peers } = await peersOf(['shop', 'blog'])
    const start = (name, listed) => {
      const file = { peers: listed, path: 'peers.json', foundIn: 'the working directory' }
      return createNode({ name, network, peers: file, watch: false, log })
    }
    await using other = await start('other', expected.length > 0 ? peers : peers.slice(1))
    // The nodes of the other tests knock at the default ports too.
    const [name, events] = [`worker-${expected.length}`, []]
    for (const kind of ['hello:refused', 'member:joined'])
      other.on(kind, (event) => (event.name ?? event.member) === name && events.push(event))
    await using worker = await start(name, peers.slice(0, 1))
    await until(() => events.length > 0, 'the search arrives')
    const met = () => worker.peers().flatMap(({ name, link }) => (link === 'open' ? [name] : []))
    await until(() => met().length === expected.length, 'the link is open')
    t.deepEqual([met(), events[0].kind], [expected, expected.length > 0 ? 'member:joined' : 'hello:refused'])
  })
