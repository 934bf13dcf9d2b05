/** The list of members changes while nodes run: lines come and go in the peers file, in plain mode. */

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { RunningNode } from '../../src/node/member/node.ts'
import {
  EventLog,
  errorOf,
  freePorts,
  HANGS_MS,
  LogLines,
  local,
  startNode,
  temporaryFolder,
  until,
} from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

async function meshFile(t: Parameters<typeof startNode>[0], names: readonly string[]) {
  const ports = await freePorts(names.length)
  const path = join(temporaryFolder(t), 'peers.json')
  const write = (...listed: readonly string[]): void => {
    const peers = listed.map((name) => ({ name, address: local(ports[names.indexOf(name)]) }))
    writeFileSync(path, JSON.stringify({ peers }))
  }
  return { path, write }
}

test('running nodes add a peer that is added to the peers file, and drop a removed one once it has left', async (t) => {
  const { path, write } = await meshFile(t, ['alpha', 'bravo', 'charlie'])
  write('alpha', 'bravo')
  const alpha = await startNode(t, { name: 'alpha', peers: path })
  const bravo = await startNode(t, { name: 'bravo', peers: path })
  await alpha.ready(HANGS_MS)
  const events = new EventLog(alpha)
  write('alpha', 'bravo', 'charlie')
  await events.first('peers:applied')
  const charlie = await startNode(t, { name: 'charlie', peers: path })
  charlie.handle('who', () => 'charlie')
  await until(() => alpha.peers().length === 2 && bravo.peers().length === 2, 'both know charlie')
  await Promise.all([alpha.ready(HANGS_MS), bravo.ready(HANGS_MS)])
  t.is(await alpha.call('who', null, { to: 'charlie' }), 'charlie')

  charlie.handle('never', () => new Promise(() => {}))
  const running = errorOf(t, alpha.call('never', null, { to: 'charlie', timeout: 60_000 }))
  await until(() => charlie.status().pending > 0, 'its handler runs')
  write('alpha', 'bravo')
  await new EventLog(alpha).first('peers:applied')
  t.is(alpha.peers().length, 2, 'a member that runs stays')
  await charlie.close({ drain: 0 })
  t.like(await running, { code: 'PEER_DOWN', outcome: 'unknown' })
  await until(() => alpha.peers().length === 1, 'charlie has left, and nobody expects it back')
  t.deepEqual(
    alpha.peers().map(({ name }) => name),
    ['bravo'],
  )
  await until(() => bravo.peers().length === 1, 'bravo has read the file, too')
  t.like(await bravo.broadcast('who'), { expected: 1 })
  await alpha.ready(HANGS_MS)
})

test('a peer that left and rejoined in the same process runs new requests instead of replaying old replies', async (t) => {
  const { path, write } = await meshFile(t, ['alpha', 'bravo'])
  write('alpha')
  const alpha = await startNode(t, { name: 'alpha', peers: path })
  const seeds = [alpha.address]
  for (const word of ['first', 'second']) {
    const bravo = await startNode(t, { name: 'bravo', seeds })
    bravo.handle('echo', (body) => body)
    await bravo.ready(HANGS_MS)
    t.is(await alpha.call('echo', word, { to: 'bravo' }), word)
    await bravo.close()
    await until(() => alpha.peers().length === 0, 'bravo has left')
  }
})

test('an invalid peers file emits peers:invalid, logs an error, and leaves the peers unchanged', async (t) => {
  const { path, write } = await meshFile(t, ['alpha', 'bravo'])
  write('alpha', 'bravo')
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers: path, log })
  const events = new EventLog(alpha)
  writeFileSync(path, '{ "peers": [ { "name": "alpha" } ] }')
  await events.first('peers:invalid')
  t.is(alpha.peers().length, 1)
  t.is(log.matching(/^error .*cannot be used/).length, 1)
})

test('reload() applies the peers file immediately, and throws CONFIG if it is invalid', async (t) => {
  const { path, write } = await meshFile(t, ['alpha', 'bravo'])
  write('alpha')
  const alpha = await startNode(t, { name: 'alpha', peers: path, watch: false })
  write('alpha', 'bravo')
  alpha.reload()
  t.is(alpha.peers().length, 1)
  writeFileSync(path, '{}')
  t.throws(() => alpha.reload(), { code: 'CONFIG' })
  t.is(alpha.peers().length, 1)
  const bravo = await startNode(t, { name: 'bravo', network: 'lonely' })
  t.throws(() => bravo.reload(), { code: 'CONFIG', message: /its list is not from a file/ })
})

test.serial('adding and removing 1000 peers leaks no file descriptors', async (t) => {
  if (skipsWithout(t, '/proc')) return
  const [port] = await freePorts(1)
  const own = { name: 'alpha', address: `tcp://${local(port)}` }
  const node = (await startNode(t, { name: 'alpha', peers: { peers: [own] } })) as unknown as RunningNode
  const openFiles = (): number => readdirSync('/proc/self/fd').length
  const round = (): void => {
    const some = Array.from({ length: 50 }, (_, index) => ({
      name: `peer-${index}`,
      address: `tcp://${local(port)}`,
    }))
    node.applyPeers([own, ...some])
    t.is(node.peers().length, 50)
    node.applyPeers([own])
    t.is(node.peers().length, 0)
  }
  round()
  await until(() => node.status().pending === 0, 'nothing waits')
  const before = openFiles()
  for (let count = 0; count < 20; count += 1) {
    round()
    await new Promise((resolve) => setImmediate(resolve))
  }
  await until(() => openFiles() <= before + 5, 'the descriptors of all of them are free')
})

test("reload() warns that a change of the node's own address needs a restart", async (t) => {
  const [first, second] = await freePorts(2)
  const path = join(temporaryFolder(t), 'peers.json')
  const write = (port: number | undefined): void =>
    writeFileSync(path, JSON.stringify({ peers: [{ name: 'alpha', address: local(port) }] }))
  write(first)
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers: path, log, watch: false })
  alpha.reload()
  t.deepEqual(log.matching(/^warn/), [])
  write(second)
  alpha.reload()
  t.is(log.matching(new RegExp(`^warn .*"alpha" the address .*:${second}; restart it`)).length, 1)
})
