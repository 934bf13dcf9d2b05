/**
 * Clients over real sockets: they need no entry in the peers list, they get the tally of what a node did for
 * them, and they are told why when a node does not take them.
 */

import test from 'ava'
import { connect } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'
import {
  EventLog,
  errorOf,
  HANGS_MS,
  LogLines,
  PATIENT_TICK_MS,
  peersOf,
  signal,
  startClient,
  startMesh,
  startNode,
  until,
} from '../../support/mesh.ts'
import { skipsWithout } from '../../support/skip.ts'

/**
 * The error of a client of "alpha" that connects with a timeout. That error names what was known when the time
 * was over, so the time is virtual.
 */
async function connectError(t, change, prepare = (_sim) => undefined) {
  const wrapProcess = (name, settings, world) => [
    name === 'alpha'
      ? { ...settings, network: 'mine' }
      : { ...settings, network: 'mine', ...change(settings) },
    world,
  ]
  await using sim = await simulate({ nodes: ['alpha'], seed: 1, wrapProcess })
  prepare(sim)
  const error = await errorOf(t, sim.settle(sim.client('alpha')))
  return { error, tookMs: sim.now }
}

/** A client of "alpha" whose timeouts begin when it is connected. */
function connectedClient(t, peers) {
  return startClient(t, 'alpha', { peers, timeout: HANGS_MS })
}

test('client.message() reaches every member, and returns which peers acknowledged it', async (t) => {
  const mesh = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  const heard: string[] = []
  for (const name of ['alpha', 'bravo', 'charlie'] as const) {
    mesh[name].handle('message', (body, { from, kind }) => {
      heard.push(`${name}: ${body} from ${from === client.name ? 'the client' : from} by ${kind}`)
    })
  }
  const client = await startClient(t, 'bravo', { peers: mesh.peers })
  const result = await client.message('this is a test message')
  t.like(result, { ok: true, node: 'bravo', expected: 2, missing: [] })
  t.deepEqual(result.acked.map((each) => each.peer).sort(), ['alpha', 'charlie'])
  t.deepEqual(heard.sort(), [
    'alpha: this is a test message from bravo by broadcast',
    'bravo: this is a test message from the client by message',
    'charlie: this is a test message from bravo by broadcast',
  ])
})

test("without a message handler, each node logs a client's message and acknowledges it", async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const logs = { alpha: new LogLines(), bravo: new LogLines() }
  const alpha = await startNode(t, { name: 'alpha', peers, log: logs.alpha })
  await startNode(t, { name: 'bravo', peers, log: logs.bravo })
  await alpha.ready()
  const client = await startClient(t, 'alpha', { peers })
  t.true((await client.message('a text')).ok)
  t.is(await logs.alpha.first(/a text/), `info message from ${client.name}: a text`)
  t.is(await logs.bravo.first(/a text/), 'info message from alpha: a text')
})

test('the result of client.message() lists a dead peer as missing', async (t) => {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  await startNode(t, { name: 'bravo', peers })
  await until(() => alpha.peers()[0]?.link === 'open', 'bravo is there')
  await until(() => alpha.peers()[1]?.state === 'dead', 'charlie is dead')
  const client = await connectedClient(t, peers)
  const result = await client.message('x', { timeout: HANGS_MS, retries: 0 })
  t.like(result, { ok: false, expected: 2 })
  t.deepEqual(
    result.acked.map((each) => each.peer),
    ['bravo'],
  )
  t.is(result.missing[0]?.peer, 'charlie')
})

test('client.message() with a short timeout reports a slow peer as missing instead of timing out itself', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  sim.node('bravo').handle('message', () => new Promise(() => {}))
  const client = await sim.client('alpha')
  const result = await sim.settle(client.message('x', { timeout: 1000, retries: 0 }))
  t.deepEqual(
    result.missing.map((each) => `${each.peer} ${each.reason}`),
    ['bravo timeout'],
  )
})

test('a client can use call(), send(), ping() and status() on its node', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha', 'bravo'])
  const notes: unknown[] = []
  alpha.handle('add', ([left, right], { from, client: by }) => ({ sum: left + right, from, by }))
  alpha.handle('note', (body) => {
    notes.push(body)
  })
  const client = await startClient(t, 'alpha', { peers })
  t.deepEqual(await client.call('add', [1, 2]), { sum: 3, from: 'alpha', by: client.name })
  t.like(await client.call('add', [1, 2], { to: 'alpha' }), { sum: 3, from: client.name })
  t.like(await client.send('note', 'n'), { peer: 'alpha', outcome: 'delivered' })
  t.deepEqual(notes, ['n'])
  const rttMs = await client.ping()
  t.true(rttMs > 0 && rttMs < 10_000)
  const status = await client.status()
  t.like(status, { name: 'alpha', incarnation: alpha.incarnation, address: alpha.address, pending: 0 })
  t.deepEqual(
    status.peers.map((peer) => `${peer.name} ${peer.state} ${peer.link}`),
    ['bravo alive open'],
  )
  t.deepEqual(
    alpha.peers().map((peer) => peer.name),
    ['bravo'],
  )
})

test('two clients of one node have different names and do not block each other', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha', 'bravo'])
  const [first, second] = [await startClient(t, 'alpha', { peers }), await startClient(t, 'alpha', { peers })]
  t.not(first.name, second.name)
  const go = signal()
  alpha.handle('who', async (wait, { client }) => {
    if (wait) await go.promise
    return client
  })
  const slow = first.call('who', true)
  t.is(await second.call('who', false), second.name)
  go.resolve()
  t.is(await slow, first.name)
  const casts = await Promise.all([first.message('1'), second.message('2'), first.message('3')])
  t.true(casts.every((cast) => cast.ok))
})

test('a client of another network fails with REFUSED, and the error names both networks', async (t) => {
  const { peers } = await startMesh(t, ['alpha'], { network: 'mine' })
  const other = { ...peers, network: 'yours' }
  const log = new LogLines()
  const client = await startClient(t, 'alpha', { peers: other, log })
  const { error } = await connectError(t, () => ({ network: 'yours', timeoutMs: 3000 }))
  t.is(error.code, 'REFUSED')
  t.is(
    error.message,
    'Cannot connect to "alpha" within 3000 ms: network: This is network "mine", not "yours"',
  )
  await log.first(/refused this node/)
  const call = await errorOf(t, client.call('x', 1, { timeout: 200, retries: 0 }))
  t.is(call.code, 'REFUSED')
  t.regex(call.message, /it refuses this client \(network: This is network "mine", not "yours"\)/)
})

test('a client fails with REFUSED if the node at the address has another name than expected', async (t) => {
  const wrong = ({ target }) => ({ target: { ...target, name: 'bravo' }, timeoutMs: 3000 })
  const { error } = await connectError(t, wrong)
  t.is(error.code, 'REFUSED')
  t.regex(error.message, /wrong-node: This is "alpha", not "bravo"/)
})

test.serial(
  'if its node is down, a client fails with NOT_SENT: in connect() with a timeout, otherwise on first use',
  async (t) => {
    if (skipsWithout(t, 'instant refusal')) return
    const peers = await peersOf(['alpha'])
    const crash = (sim) => sim.crash('alpha')
    const { error, tookMs } = await connectError(t, () => ({ timeoutMs: 200 }), crash)
    t.like(error, { code: 'NOT_SENT', outcome: 'not-sent', safeToRetry: true, peer: 'alpha' })
    t.is(error.message, 'Cannot connect to "alpha" within 200 ms: refused')
    t.true(tookMs < 1000)
    t.is((await errorOf(t, connect('alpha', { peers, timeout: 1 }))).code, 'NOT_SENT')
    const client = await startClient(t, 'alpha', { peers })
    t.is((await errorOf(t, client.message('x', { timeout: 100, retries: 1 }))).code, 'NOT_SENT')
    t.is((await errorOf(t, client.send('x', 1, { timeout: 100 }))).code, 'NOT_SENT')
  },
)

test("a client needs only its node's address, and learns the node's name from the connection", async (t) => {
  const { peers, alpha } = await startMesh(t, ['alpha', 'bravo'])
  alpha.handle('who', (_body, { client: by }) => by)
  const address = peers.peers[0]?.address ?? ''
  const client = await connect({ seeds: [address] })
  t.teardown(() => client.close())
  t.is(await client.call('who'), client.name)
  t.is(client.node, 'alpha')
  t.is((await client.message('x')).node, 'alpha')
  const log = new LogLines()
  const named = await connect('bravo', { peers, seeds: [address], log })
  t.teardown(() => named.close())
  await log.first(/refused this node/)
  t.regex(
    (await errorOf(t, named.status({ timeout: 300, retries: 0 }))).message,
    /This is "alpha", not "bravo"/,
  )
})

test('a client tries all its seeds, and fails with NOT_SENT if they all refuse connections', async (t) => {
  const { alpha } = await startMesh(t, ['alpha'])
  const unused = (await peersOf(['x', 'y'])).peers.map(({ address }) => address ?? '')
  const client = await connect({ seeds: [...unused, alpha.address] })
  t.teardown(() => client.close())
  t.is((await client.status()).name, 'alpha')
  const named = await connect('alpha', { seeds: [...unused, alpha.address] })
  t.teardown(() => named.close())
  t.is((await named.status()).name, 'alpha')
  const lost = await connect({ seeds: unused })
  t.teardown(() => lost.close())
  const error = await errorOf(t, lost.status({ timeout: HANGS_MS, retries: 0 }))
  t.is(error.code, 'NOT_SENT')
  t.regex(error.message, /^Cannot reach "127.0.0.1:\d+, 127.0.0.1:\d+": it refuses connections$/)
  const unsent = await errorOf(t, lost.send('message', 'hi', { timeout: 100 }))
  t.regex(unsent.message, /^Cannot send "message" to "127/)
})

test('a client that knows a seed need not know the name of the network', async (t) => {
  const node = await startNode(t, { name: 'alpha', network: 'plant', bind: '127.0.0.1:0' })
  const client = await connect({ seeds: [node.address] })
  t.teardown(() => client.close())
  t.is((await client.status()).network, 'plant')
})

test('connect() rejects a malformed seed address and an empty list of seeds', async (t) => {
  const { message } = await errorOf(t, connect({ seeds: ['x y'] }))
  t.regex(message, /^Error in the client options: seeds\[0\]: expected "host:port"/)
  t.regex((await errorOf(t, connect({ seeds: [] }))).message, /seeds: expected at least one address/)
})

test('connect() to an unknown peer name fails with CONFIG, lists the peers and suggests a similar name', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const error = await errorOf(t, connect('alphq', { peers }))
  t.is(error.code, 'CONFIG')
  t.regex(error.message, /No peer is called "alphq"; the peers are alpha, bravo; did you mean "alpha"\?/)
})

test('a client waits for a node that starts later, and reconnects after that node restarts', async (t) => {
  const peers = await peersOf(['alpha'])
  const client = await startClient(t, 'alpha', { peers })
  const early = client.call('who', 1, { timeout: 200, retries: 50 })
  const first = await startNode(t, { name: 'alpha', peers })
  first.handle('who', () => 'first')
  t.is(await early, 'first')
  await first.close()
  // The client may not have heard of the end yet; then its request leaves, and only an idempotent one goes
  // on.
  const later = client.call('who', 1, { timeout: 200, retries: 50, idempotent: true })
  const second = await startNode(t, { name: 'alpha', peers })
  second.handle('who', () => 'second')
  t.is(await later, 'second')
  t.is(await client.call('who'), 'second')
})

test('clients that connect and disconnect cause no peer or link events at their node', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha', 'bravo'], { tickMs: PATIENT_TICK_MS })
  const events = new EventLog(alpha)
  for (let round = 0; round < 20; round += 1) {
    const client = await connect('alpha', { peers, timeout: HANGS_MS })
    t.true((await client.message(round, { timeout: HANGS_MS })).ok)
    await client.close()
  }
  // The node has read the goodbye of the last client when it has served another.
  await (await connectedClient(t, peers)).ping({ timeout: HANGS_MS })
  t.deepEqual(events.changes, [])
})

test('client.close() rejects pending and new calls with CLOSED, and is safe to call twice', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha'])
  alpha.handle('wait', () => new Promise(() => {}))
  const client = await connect('alpha', { peers, timeout: HANGS_MS })
  const pending = client.call('wait')
  await Promise.all([client.close({ drain: 20 }), client.close()])
  t.like(await errorOf(t, pending), { code: 'CLOSED', outcome: 'unknown', safeToRetry: false })
  for (const call of [client.call('x'), client.send('x'), client.message('x'), client.ping()]) {
    t.like(await errorOf(t, call), { code: 'CLOSED', outcome: 'not-sent', safeToRetry: true })
  }
})

test("a client's error names the node, but does not rewrite an address inside the handler's error message", async (t) => {
  const { peers, alpha } = await startMesh(t, ['alpha'])
  const address = peers.peers[0]?.address ?? ''
  alpha.handle('dial', () => Promise.reject(new Error(`"${address}" is busy`)))
  const client = await connect({ seeds: [address], move: false })
  t.teardown(() => client.close())
  await client.ping()
  const { message } = await errorOf(t, client.call('dial', undefined, { to: 'alpha' }))
  t.is(message, `Cannot call "dial" on "alpha": its handler failed: "${address}" is busy`)
})
