/**
 * Processes that have nothing but an invitation: no list of members, no address and no key besides.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { Authority, connect, type NodeEvent } from '../../src/index.ts'
import { hasEvent as hasLine, makeFolder, start as startCommand, zmqnet } from '../cli/processes.ts'
import { freePorts, HANGS_MS, local, until } from '../support/mesh.ts'
import { Namespaces } from '../support/namespaces.ts'
import { NodeProcess } from '../support/node-processes.ts'

const PATIENCE_MS = 4 * HANGS_MS

/** Writes an invitation into a file of its own. Returns the path. */
function fileFor(t: ExecutionContext, line: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-invited-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'invite')
  writeFileSync(path, line)
  return path
}

function hasEvent({ events }: NodeProcess, kind: NodeEvent['kind'], peer: string): boolean {
  return events.some((event) => event.kind === kind && 'peer' in event && event.peer === peer)
}

test('J6: an invited node joins, and once revoked is refused even after all nodes are killed and restarted', async (t) => {
  const authority = Authority.create('plant')
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const invites = {
    alpha: fileFor(t, authority.invite('alpha', { address }).line),
    bravo: fileFor(t, authority.invite('bravo').line),
  }
  const start = (name: 'alpha' | 'bravo'): Promise<NodeProcess> =>
    NodeProcess.start(t, { invite: invites[name] })
  const [alpha, bravo] = [await start('alpha'), await start('bravo')]
  await bravo.order({ kind: 'ready', timeoutMs: PATIENCE_MS })
  t.like(await bravo.order({ kind: 'request', peer: 'alpha', verb: 'who', body: undefined }), {
    name: 'alpha',
  })
  await until(() => hasEvent(alpha, 'link:up', 'bravo'), 'alpha has a link to bravo', PATIENCE_MS)

  const { line } = authority.invite('ops', { client: true, allow: ['zmqnet.revoke'] })
  const client = await connect({ invite: line })
  await client.call('zmqnet.revoke', { name: 'bravo', statement: authority.revoke('bravo') })
  await client.close()
  await until(() => hasEvent(alpha, 'peer:dead', 'bravo'), 'bravo is out', PATIENCE_MS)

  await Promise.all([alpha.kill(), bravo.kill()])
  const again = await start('alpha')
  const stranger = await start('bravo')
  await until(() => hasEvent(stranger, 'link:refused', address), 'alpha refuses it', PATIENCE_MS)
  t.deepEqual((await again.status()).peers, [])
})

test('J13: after keys revoke, a member is shown as revoked and its /readyz returns 503, also after a restart', async (t) => {
  const options = { cwd: await makeFolder(t), deadlineMs: PATIENCE_MS }
  const run = async (...argv) => {
    const { code, out, err } = await zmqnet(t, argv, options)
    t.is(code, 0, `${argv.join(' ')}\n${out}${err}`)
    return out
  }
  const [ofAlpha, ofBravo, http] = (await freePorts(3)).map(local)
  await run('keys', 'authority', '--network', 'plant')
  const invite = async (...argv) => fileFor(t, await run('keys', 'invite', ...argv))
  const invites = {
    alpha: await invite('alpha', '--address', ofAlpha),
    bravo: await invite('bravo', '--address', ofBravo),
    ops: await invite('ops', '--client'),
  }
  const serve = (name, ...flags) =>
    startCommand(t, ['serve', '--json', '--invite', invites[name], '--state-dir', name, ...flags], options)
  const readiness = async () => {
    const response = await fetch(`http://${http}/readyz`)
    return `${response.status} ${await response.text()}`
  }
  const [alpha, bravo] = [serve('alpha'), serve('bravo', '--http', http)]
  await alpha.until(hasLine('link:up', 'bravo'), 'link to bravo')
  await bravo.until(hasLine('link:up', 'alpha'), 'link to alpha')
  await bravo.until(hasLine('http'), 'HTTP server')
  t.regex(await readiness(), /^200/)

  const patient = ['--timeout', `${HANGS_MS}ms`]
  t.regex(await run('keys', 'revoke', 'bravo', ...patient), /is out/)
  await bravo.until(hasLine('security:stood-down'), 'stand-down')
  t.regex(await run('status', '--invite', invites.ops, ...patient), /bravo.* revoked/)
  // Doctor waits for a revoked seed until its timeout.
  t.regex(await run('doctor', '--invite', invites.ops, '--timeout', '8s'), /bravo.* revoked/)
  t.regex(await readiness(), /^503 .*was revoked/s)
  t.false(bravo.isOver)

  // Without alpha, only the state folder can tell bravo.
  await Promise.all([alpha.end(), bravo.end()])
  const again = serve('bravo', '--http', http)
  await again.until(hasLine('http'), 'HTTP server')
  t.regex(await readiness(), /^503 .*was revoked/s)
})

test('J1: three hosts form a mesh from one shared invitation whose host name resolves to all of them', async (t) => {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined) {
    t.log(`skipped: ${obstacle}`)
    t.pass()
    return
  }
  const hosts = ['one', 'two', 'three']
  const network = Namespaces.open(hosts)
  t.teardown(() => network.end())
  network.nameHosts('workers', hosts)
  const { line } = Authority.create('plant').invite('worker-*', { address: 'workers:7001' })
  const start = (host: string): Promise<NodeProcess> =>
    NodeProcess.start(t, { invite: line }, network.prefixOf(host))
  const nodes = await Promise.all(hosts.map(start))
  const met = ({ events }: NodeProcess): Set<string> =>
    new Set(events.flatMap((event) => (event.kind === 'link:up' ? [event.peer] : [])))
  await until(() => nodes.every((node) => met(node).size === 2), 'all have links to all', PATIENCE_MS)
  // Two nodes that dial each other at the same time may have to greet twice.
  const { peers } = await (nodes[0] as NodeProcess).status()
  t.true(peers.length >= 2)
  t.true(peers.every(({ name, link, proven }) => proven === (link === 'open') && name.startsWith('worker-')))
})
