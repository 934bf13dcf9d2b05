/** `zmqnet doctor`: whom it asks, what it prints, and its exit codes. */

import test from 'ava'
import type { NodeStatus } from '../../src/index.ts'
import { createFakeClient, jsonOf, nodeStatus, peerView, runFake, unreachable } from './fake-io.ts'

const [alpha, bravo] = [nodeStatus('alpha', [peerView('bravo')]), nodeStatus('bravo', [peerView('alpha')])]

/** Where a process listens and does not answer. */
const HANGING = '127.0.0.1:3264'

/** A library in which these nodes answer at "NAME:1", and no other. Other ports of this machine refuse. */
function mesh(...nodes: readonly Required<NodeStatus>[]) {
  const asked: string[] = []
  return {
    asked,
    connect: async (_name: string | undefined, { seeds = [] }: { seeds?: readonly string[] }) => {
      const [address = ''] = seeds
      asked.push(address)
      const status = nodes.find((node) => node.address === address)
      const isClosed = address.startsWith('127.') && address !== HANGING
      if (status === undefined) throw unreachable(address, isClosed ? 'refused' : 'no answer')
      return createFakeClient(status.name, {
        status: async () => status,
        ping: async () => 1,
        call: async (_verb, body) => body,
      })
    },
  }
}

test('doctor queries every member that the seed knows, and reports 0 problems for a healthy mesh', async (t) => {
  const library = mesh(alpha, bravo)
  const { out, exitCode } = await runFake(['doctor', '--seed', 'alpha:1'], { library })
  t.deepEqual(library.asked, ['alpha:1', 'bravo:1'])
  t.is(exitCode, 0, out)
  t.deepEqual(out.trimEnd().split('\n'), [
    'NODE   ADDRESS  FOUND BY',
    'alpha  alpha:1  settings  network zmqnet',
    'bravo  bravo:1  members   network zmqnet',
    '',
    '2 nodes answered, 0 problems',
  ])
})

test('doctor queries an address only once when two members share it', async (t) => {
  const both = nodeStatus('alpha', [{ ...peerView('ghost'), address: 'alpha:1' }])
  const library = mesh(both)
  const { out } = await runFake(['doctor', '--seed', 'alpha:1'], { library })
  t.deepEqual(library.asked, ['alpha:1'], out)
})

test('doctor exits with 4 and prints the cause and a fix when a member is unreachable', async (t) => {
  const { out, exitCode } = await runFake(['doctor', '--seed', 'alpha:1'], { library: mesh(alpha) })
  t.is(exitCode, 4)
  t.regex(
    out,
    /^packets-dropped: this machine cannot reach bravo at bravo:1: no answer\n {2}To fix it: start/m,
  )
  const json = jsonOf(
    (await runFake(['doctor', '--seed', 'alpha:1', '--json'], { library: mesh(alpha) })).out,
  )
  t.like(json, { ok: false })
  t.like((json.findings as object[])[0], { cause: 'packets-dropped', subject: 'bravo' })
})

test("doctor tries a member's other addresses if the first one does not answer", async (t) => {
  const addresses = ['private:1', 'alpha:1', 'bravo:1']
  const first = nodeStatus('alpha', [peerView('bravo', { address: addresses[0], addresses })])
  const doctor = async (...nodes) =>
    jsonOf((await runFake(['doctor', '--seed', 'alpha:1', '--json'], { library: mesh(...nodes) })).out)
  t.like(await doctor(first, bravo), {
    ok: true,
    nodes: [{ name: 'alpha' }, { name: 'bravo', address: 'bravo:1' }],
  })
  // Another node at one of these addresses does not count as bravo.
  t.like(await doctor(first), {
    ok: false,
    findings: [{ text: 'this machine cannot reach bravo at private:1: no answer' }],
  })
})

async function examineBravoAt(addresses, nodes, knocks = {}) {
  const first = nodeStatus('alpha', [peerView('bravo', { address: addresses[0], addresses })])
  const library = mesh(first, ...nodes)
  return jsonOf((await runFake(['doctor', '--seed', 'alpha:1', '--json'], { library, knocks })).out)
}

test('doctor finds a member at its second address if another node answers at its first', async (t) => {
  for (const address of ['alpha:1', 'stranger:1']) {
    const { ok, nodes } = await examineBravoAt([address, 'bravo:1'], [bravo, nodeStatus('stranger', [])])
    t.deepEqual([ok, nodes.map((node) => node.address)], [true, ['alpha:1', 'bravo:1']])
  }
})

test("doctor reports wrong-address when another node answers at a member's only address", async (t) => {
  const text = 'this machine cannot reach bravo at alpha:1: wrong-node: "alpha" answers there'
  t.like(await examineBravoAt(['alpha:1'], [bravo]), { findings: [{ cause: 'wrong-address', text }] })
})

test('doctor reports a hung member at the address that accepts connections', async (t) => {
  t.like(await examineBravoAt(['private:1', 'bravo:1'], [], { 'bravo:1': 'greets' }), {
    findings: [{ cause: 'hanging', text: 'this machine cannot reach bravo at bravo:1: no answer' }],
  })
})

test('doctor accepts a peer on loopback only if the seed node also runs on this machine', async (t) => {
  const [near, far] = ['127.0.0.1:2', 'alpha:1']
  const first = nodeStatus('alpha', [peerView('bravo', { address: near })])
  const library = mesh(first, { ...bravo, address: near })
  const doctor = (connect) => runFake(['doctor', '--seed', far], { library: { connect } })
  const alsoOnLoopback = (name, { seeds: [seed] }) =>
    library.connect(name, { seeds: [seed === '127.0.0.1:1' ? far : seed] })
  t.like(await doctor(alsoOnLoopback), { exitCode: 0 })
  t.regex((await doctor(library.connect)).out, /^wrong-address: bravo tells others the loopback address/m)
})

/** There is no peers file. */
function loadPeers(): never {
  const cause = Object.assign(new Error(), { code: 'ENOENT' })
  throw Object.assign(new Error('no file'), { cause })
}

test('doctor exits with 3 and suggests starting a node or --seed when no node answers', async (t) => {
  const connect = () => Promise.reject(unreachable('', 'refused'))
  const { out, exitCode } = await runFake(['doctor'], { library: { connect, loadPeers } })
  t.is(exitCode, 3)
  t.is(out, 'No node answers. Start one, or give the address of a member: --seed HOST:PORT\n')
})

test('doctor reports a hung local node as hanging, whether or not another node answers', async (t) => {
  const text = (who: string) => new RegExp(`^hanging: this machine cannot reach ${who}: no answer`, 'm')
  const alone = await runFake(['doctor'], { library: { ...mesh(), loadPeers } })
  t.is(alone.exitCode, 3)
  t.regex(alone.out, text(HANGING))
  t.notRegex(alone.out, /Start one/)
  t.regex((await runFake(['doctor', '--seed', HANGING], { library: mesh() })).out, text(HANGING))
  const peer = peerView('bravo', { address: HANGING, state: 'dead', link: 'down' })
  const well = { ...nodeStatus('alpha', [peer]), address: '127.0.0.1:3265' }
  const both = await runFake(['doctor'], { library: { ...mesh(well), loadPeers } })
  t.is(both.exitCode, 4)
  t.regex(both.out, text(`bravo at ${HANGING}`))
})

test('doctor accepts two networks on one machine, unless a node has a seed in the other network', async (t) => {
  const refused = [{ name: 'two', connection: 'inbound 1', text: 'network: This is network "aa"', agoMs: 9 }]
  const one = { ...nodeStatus('one', []), address: '127.0.0.1:3264', refused }
  const two = { ...nodeStatus('two', []), network: 'bb', address: '127.0.0.1:3265' }
  const findings = async (argv: readonly string[], other: Required<NodeStatus>) => {
    const library = { ...mesh(one, other), loadPeers }
    return jsonOf((await runFake(['doctor', '--json', ...argv], { library })).out).findings as object[]
  }
  const seeds = [
    { address: one.address, source: 'settings', answeredBy: '', problem: 'network: no' },
  ] as const
  for (const argv of [[], ['--seed', one.address]]) {
    t.deepEqual(await findings(argv, two), [])
    // Its user has named the node of the other network.
    t.like((await findings(argv, { ...two, seeds }))[0], { cause: 'other-network', subject: 'two' })
  }
})

test('doctor without a peers file or seed searches the local ports and the LAN', async (t) => {
  const library = {
    ...mesh({ ...alpha, address: '127.0.0.1:3264' }, bravo),
    browse: async () => [{ name: 'bravo', network: 'zmqnet', address: 'bravo:1' }],
    loadPeers,
  }
  const { out, exitCode } = await runFake(['doctor'], { library })
  t.is(exitCode, 0, out)
  t.regex(out, /^alpha +127\.0\.0\.1:3264 +this machine/m)
  t.regex(out, /^bravo +bravo:1 +members/m)
  // Bravo is a member that alpha knows, so it is asked once.
  t.is(library.asked.length, 33)
})

test('doctor --seed lists LAN nodes of the same network and ignores those of other networks', async (t) => {
  const lonely = { ...nodeStatus('lonely', []), network: 'zmqnet' }
  const library = {
    ...mesh(alpha, bravo, lonely),
    browse: async () => [
      { name: 'lonely', network: 'zmqnet', address: 'lonely:1' },
      { name: 'stranger', network: 'other', address: 'stranger:1' },
    ],
  }
  const { out } = await runFake(['doctor', '--seed', 'alpha:1'], { library })
  t.regex(out, /^lonely +lonely:1 +local network +network zmqnet$/m)
  t.false(out.includes('stranger'))
})

test('doctor uses a TCP probe to distinguish hanging, packets-dropped and port-closed', async (t) => {
  const causes = async (node: Required<NodeStatus>, knock: 'mute' | 'greets' | 'refused' | 'nothing') => {
    const settings = { library: mesh(node), knocks: { 'bravo:1': knock } }
    const { out } = await runFake(['doctor', '--json', '--seed', 'alpha:1'], settings)
    return (jsonOf(out).findings as { cause: string }[]).map(({ cause }) => cause).join()
  }
  const problem = { text: 'no answer', agoMs: 0 }
  const lost = nodeStatus('alpha', [peerView('bravo', { state: 'dead', link: 'down', problem })])
  t.is(await causes(lost, 'mute'), 'hanging')
  t.is(await causes(lost, 'nothing'), 'packets-dropped')
  t.is(await causes(lost, 'greets'), 'packets-dropped', 'it runs, and only alpha does not reach it')
  t.is(await causes(lost, 'refused'), 'port-closed', 'alpha has not yet got the refusal')
  // Alpha has noticed nothing yet, so the command asks bravo itself.
  t.is(await causes(alpha, 'mute'), 'hanging')
  t.is(await causes(alpha, 'greets'), 'hanging', 'its event loop is blocked')
  const late = { library: mesh(), knocks: { [HANGING]: 'refused' } } as const
  t.regex((await runFake(['doctor', '--seed', HANGING], late)).out, /^port-closed: /m)
})

test('doctor without --invite lists a secure local node, and fails only if no other node answers', async (t) => {
  const withSecure = ({ connect }) => ({
    loadPeers,
    connect: (name, options) =>
      options.seeds[0] === HANGING ? Promise.reject(unreachable('', 'no handshake')) : connect(name, options),
  })
  const alone = await runFake(['doctor'], { library: withSecure(mesh()) })
  t.is(alone.exitCode, 3)
  t.regex(alone.out, /^not-invited: .*3264.*\n.*run doctor with --invite FILE/m)
  const plain = { ...nodeStatus('plain', []), address: '127.0.0.1:3265' }
  const beside = await runFake(['doctor'], { library: withSecure(mesh(plain)) })
  t.is(beside.exitCode, 0)
  t.regex(beside.out, /3264 .*a secure node needs --invite/)
})

test('doctor exits with 0 and only adds a note for a revoked member, whether it still runs or not', async (t) => {
  const revoked = `revoked: the certificate of "bravo" was revoked; invite it again: zmqnet keys invite 'bravo'`
  for (const text of [revoked, 'refused']) {
    const gone = peerView('bravo', {
      state: 'dead',
      link: 'down',
      revoked: true,
      problem: { text, agoMs: 0 },
    })
    const status = {
      ...nodeStatus('alpha', [gone]),
      refused: [{ name: 'bravo', connection: 'inbound 1', text: revoked, agoMs: 0 }],
      seeds: [{ address: 'bravo:1', source: 'settings', answeredBy: '', problem: text }],
    }
    const argv = ['doctor', '--json', '--seed', 'alpha:1', '--seed', 'bravo:1']
    const { out, exitCode } = await runFake(argv, { library: mesh(status) })
    t.is(exitCode, 0, out)
    t.like(jsonOf(out), { ok: true, notes: [{ cause: 'revoked', subject: 'bravo' }] })
  }
})

test('doctor suggests --invite after a failed handshake only if no invitation was given', async (t) => {
  const library = { connect: () => Promise.reject(unreachable('alpha:1', 'no handshake')) }
  const doctor = async (...flags) => (await runFake(['doctor', ...flags], { library })).out
  t.regex(await doctor('--seed', 'alpha:1'), /needs --invite[\s\S]*run doctor with --invite/)
  const out = await doctor('--seed', `${'A'.repeat(43)}@alpha:1`, '--invite', 'ops.invite')
  t.regex(out, /To fix it: the node there has another key .* or belongs to another mesh/)
  t.notRegex(out, /--invite|KEY@/)
})
