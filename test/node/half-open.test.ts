/** Half-open connections of clients with real sockets. test/sim/silent-node.test.ts has the times. */

import ava, { type ExecutionContext } from 'ava'
import type { Client } from '../../src/index.ts'
import { test } from '../support/both-sockets.ts'
import { peersOf, portOf, startClient, startNode } from '../support/mesh.ts'
import { secureFiles } from '../support/secure-mesh.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'

/** Its one attempt outlasts the test, so nothing else would replace the link. */
async function callThroughStall(t: ExecutionContext, client: Client, proxy: TcpProxy): Promise<void> {
  await client.ping()
  proxy.stallPresent()
  t.true((await client.ping({ timeout: 600_000, signal: AbortSignal.timeout(60_000) })) > 0)
}

test('H7: a client with a long call replaces a half-open connection', async (t) => {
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
