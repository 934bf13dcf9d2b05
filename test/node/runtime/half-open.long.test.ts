/** Half-open connections of clients with real sockets. sim/silent-node.costly.test.ts has the times. */

import { createServer } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import ava, { type ExecutionContext } from 'ava'
import { Authority, type Client, connect } from '../../../src/index.ts'
import { socketsOf, test } from '../../support/both-sockets.ts'
import { errorOf, HANGS_MS, peersOf, portOf, startClient, startNode, until } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'

/** Its one attempt outlasts the test, so nothing else would replace the link. */
async function callThroughStall(t: ExecutionContext, client: Client, proxy: TcpProxy): Promise<void> {
  await client.ping()
  proxy.stallPresent()
  t.true((await client.ping({ timeout: 600_000, signal: AbortSignal.timeout(60_000) })) > 0)
}

test('H7: a client with a long call timeout detects and replaces a half-open connection', async (t) => {
  const peers = await peersOf(['alpha'])
  await startNode(t, { name: 'alpha', peers })
  const proxy = await TcpProxy.start(t, portOf(peers, 'alpha'))
  await callThroughStall(t, await startClient(t, 'alpha', { seeds: [proxy.address] }), proxy)
})

ava('H7: a client of a secure mesh replaces a half-open connection', async (t) => {
  const { peers, invite } = await secureFiles(t, ['alpha'], ['tool'])
  await startNode(t, { name: 'alpha', peers, invite: invite('alpha') })
  const proxy = await TcpProxy.start(t, portOf(peers, 'alpha'))
  const seeds = [`${peers.peers[0]?.address.split('@')[0]}@127.0.0.1:${proxy.port}`]
  await callThroughStall(t, await startClient(t, 'alpha', { seeds, invite: invite('tool') }), proxy)
})

ava('a member of a secure mesh replaces a half-open link', async (t) => {
  const authority = Authority.create('plant')
  const peers = await peersOf(['alpha'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'alpha'))
  const { address } = proxy
  const invite = authority.invite('alpha', { address }).line
  const alpha = await startNode(t, { invite, bind: peers.peers[0].address, advertise: address })
  alpha.handle('echo', (body) => body)
  const bravo = await startNode(t, { invite: authority.invite('bravo').line, bind: '127.0.0.1:0' })
  const echo = () => bravo.call('echo', 'hi', { wait: HANGS_MS, deadline: 2 * HANGS_MS })
  await echo()
  proxy.stallPresent()
  t.is(await echo(), 'hi')
})

test('H7: behind a load balancer, a client keeps a silent connection if another node answers its probe', async (t) => {
  const [ofAlpha, ofBravo] = [await peersOf(['alpha']), await peersOf(['bravo'])]
  const alpha = await startNode(t, { name: 'alpha', peers: ofAlpha })
  const bravo = await startNode(t, { name: 'bravo', peers: ofBravo })
  for (const node of [alpha, bravo]) node.handle('who', () => node.name)
  const balancer = await TcpProxy.start(t, portOf(ofAlpha, 'alpha'))
  const client = await connect({ ...socketsOf(t), seeds: [balancer.address], move: false })
  t.teardown(() => client.close({ drain: 0 }))
  await client.ping()
  balancer.targetPort = portOf(ofBravo, 'bravo')
  balancer.stallPresent()
  const answer = client.call('who', undefined, { timeout: 600_000 })
  // Two answers of the right node replace the link. Bravo is alone, so it sends nothing else.
  await until(() => bravo.status().counters.sent >= 4, 'bravo has answered four times')
  balancer.resume()
  t.is(await answer, 'alpha')
})

test("a client's error.problem changes from refused to no handshake once another server takes the port", async (t) => {
  const peers = await peersOf(['alpha'])
  const client = await startClient(t, 'alpha', { peers })
  t.is((await errorOf(t, client.ping({ retries: 0, timeout: HANGS_MS }))).problem, 'refused')
  const stranger = createServer((socket) => socket.on('error', () => {}).end())
  stranger.listen(portOf(peers, 'alpha'), '127.0.0.1')
  t.teardown(() => void stranger.close())
  // Only the client knows when a dial has failed: the stranger also sees the connection that diagnoses a
  // refusal. While a dial is slow, the reason is "no answer".
  let problem = 'refused'
  for (
    const giveUpAt = performance.now() + HANGS_MS;
    problem !== 'no handshake' && performance.now() < giveUpAt;
  ) {
    await nextTurn()
    problem = (await errorOf(t, client.ping({ retries: 0, timeout: 50 }))).problem
  }
  t.is(problem, 'no handshake')
})
