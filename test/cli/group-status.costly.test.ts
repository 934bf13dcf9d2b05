/** Subscription groups in `zmqnet status`, mostly with clients of a simulated mesh. */

import test from 'ava'
import { askGroups } from '../../src/cli/mesh/group-status.ts'
import { scene } from '../features/topics/groups/scene.ts'
import { HANGS_MS, startClient, startNode } from '../support/mesh.ts'
import { secureFiles } from '../support/secure-mesh.ts'
import { createFakeClient, jsonOf, runFake } from './fake-io.ts'

const NAMES = ['shop', 'keeper', 'a']
const PEERS = { peers: NAMES.map((name) => ({ name, address: `${name}:1` })), network: 'zmqnet' }

async function kept(t, options = {}) {
  const made = await scene(t, ['keeper', 'a'], options)
  const { sim } = made
  const clients = new Map()
  for (const name of NAMES) clients.set(name, await sim.client({ seeds: [name], move: false }))
  const connect = async (name = 'shop') => {
    const client = clients.get(name)
    const call = (...args) => client.call(...args)
    return createFakeClient(name, { call, status: (how) => client.status(how) })
  }
  const status = (...argv: string[]) =>
    sim.settle(runFake(['status', ...argv], { library: { connect, loadPeers: () => PEERS } }))
  t.notRegex((await status('-n', 'shop', '--json')).out, /"groups/)
  sim.node('keeper').keepFor('orders/+', { group: 'mail' })
  await sim.run(1000)
  await made.publish(5)
  await sim.run(3000)
  return { ...made, status }
}

for (const secure of [false, true]) {
  test(`status at any node shows a subscription group and warns that it has no worker${secure ? ', securely' : ''}`, async (t) => {
    const { sim, join, status } = await kept(t, { secure })
    for (const argv of [['-n', 'shop'], ['-n', 'keeper'], []]) {
      const { out, exitCode } = await status(...argv)
      t.is(exitCode, 0)
      t.regex(
        out,
        /^mail +orders\/\+ +keeper +5 +0 +3\S*s +0 +none +keeper\n.*only keepers.*; start a worker/m,
      )
      const { groups } = jsonOf((await status(...argv, '--json')).out)
      t.like(groups, [{ name: 'mail', leader: 'keeper', waiting: 5, problems: [{ cause: 'no members' }] }])
    }
    await join('a')
    await sim.run(1000)
    t.regex((await status('-n', 'shop')).out, /^mail +orders\/\+ +keeper +0 +0 +\S+ +0 +a +keeper\n$/m)
  })
}

test('status names a group leader that does not answer, and still exits with 0', async (t) => {
  const { sim, status } = await kept(t)
  sim.pause('keeper')
  t.like(jsonOf((await status('-n', 'shop', '--json')).out), { name: 'shop', groupsSilent: ['keeper'] })
  sim.resume('keeper')
  await sim.run(5000)
  sim.pause('keeper')
  const { out, exitCode } = await status('-n', 'shop')
  t.is(exitCode, 0)
  t.regex(out, /Groups may be missing: no statistics from keeper/)
  sim.resume('keeper')
})

test('a client can read group statistics with the "status" permission, but not with "message"', async (t) => {
  const { authority, peers, invite } = await secureFiles(t, ['alpha'])
  const alpha = await startNode(t, { name: 'alpha', peers, invite: invite('alpha') })
  await alpha.subscribe('orders', () => {}, { group: 'mail' })
  const ask = async (right: string) => {
    const { line } = authority.invite(right, { client: true, allow: [right] })
    return await askGroups(await startClient(t, 'alpha', { peers, invite: line }), 'groups', {
      timeout: HANGS_MS,
    })
  }
  t.like(await ask('status'), { groups: [{ name: 'mail', leader: 'alpha' }] })
  t.is(await ask('message'), undefined)
})
