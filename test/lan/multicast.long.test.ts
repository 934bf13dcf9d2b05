/** The search on a host that is unusual or refuses something. Each program has a network of its own. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { runOk } from '../support/child.ts'
import { Namespaces } from '../support/namespaces.ts'

const MINUTE_MS = 60_000
/** With a peers list, a node does not look at the usual ports of its machine, so only the LAN can help. */
const PRELUDE = `
  import cluster from 'node:cluster'
  import dgram from 'node:dgram'
  import { once } from 'node:events'
  import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  import os from 'node:os'
  import { browse, createNode } from '${new URL('../../src/index.js', import.meta.url)}'
  const options = { peers: { peers: [] }, bind: '*:0', network: 'home', discover: true, insecure: true }
  const start = (name) => createNode({ ...options, name })
  async function until(condition) {
    while (!condition()) await new Promise((resolve) => setTimeout(resolve, 10))
  }
`

for (const [title, program, expected] of [
  [
    'node:cluster workers discover each other with discover: true',
    `if (cluster.isPrimary) {
      const workers = [cluster.fork(), cluster.fork()]
      console.log((await Promise.all(workers.map((worker) => once(worker, 'message')))).map(([n]) => n).join())
      for (const worker of workers) worker.kill('SIGKILL')
    } else {
      const node = await start('worker-' + cluster.worker.id)
      await until(() => node.peers().length > 0)
      process.send(node.members().length)
    }`,
    /^2,2$/,
  ],
  [
    'a node that cannot join the multicast group still starts, and reports ENOBUFS in status().lan',
    `fs.writeFileSync('/proc/sys/net/ipv4/igmp_max_memberships', '0')
    const node = await start('alpha')
    await until(() => node.status().lan.problem !== '')
    console.log(node.status().lan.problem, await browse(10))
    await node.close()`,
    /^eth0 .*addMembership ENOBUFS \[.*\]$/s,
  ],
  [
    'exceptions from UDP sockets or os.networkInterfaces() during discovery do not crash the process',
    `const fail = () => { throw new Error('refused here') }
    for (const name of ['bind', 'setMulticastInterface', 'setMulticastTTL', 'send']) {
      const real = dgram.Socket.prototype[name]
      dgram.Socket.prototype[name] = fail
      const node = await start('alpha')
      await until(() => node.status().lan.problem.includes('refused here'))
      await node.close()
      dgram.Socket.prototype[name] = real
    }
    os.networkInterfaces = fail
    syncBuiltinESMExports()
    console.log(await browse(10))`,
    /^\[\]$/,
  ],
  [
    'a node that is bound to 0.0.0.0 advertises no IPv6 address',
    `const { execSync } = await import('node:child_process')
    execSync('ip addr add fd00::1/64 dev eth0 nodad')
    for (const seeds of [[], ['[fd00::2]:7000']]) {
      const node = await createNode({ ...options, name: 'alpha', bind: '0.0.0.0:7000', seeds })
      console.log(node.members()[0].addresses.join())
      await node.close()
    }`,
    /^10\.78\.0\.1:7000\n10\.78\.0\.1:7000$/,
  ],
  // Linux takes no number as the zone of an address, so the nodes meet by IPv4.
  ...['darwin', 'win32'].map((platform) => [
    `nodes discover each other with the multicast socket setup for ${platform}`,
    `await (await start('loads-the-library')).close()
    Object.defineProperty(process, 'platform', { value: '${platform}' })
    const nodes = [await start('alpha'), await start('bravo')]
    await until(() => nodes.every((node) => node.peers().length > 0))
    console.log(/: 00000000:14E9 /.test(fs.readFileSync('/proc/net/udp', 'utf8')))
    for (const node of nodes) await node.close()`,
    /^true$/,
  ]),
] as [string, string, RegExp][]) {
  test(title, async (t) => {
    const obstacle = Namespaces.obstacle()
    if (obstacle !== undefined) {
      t.log(`skipped: ${obstacle}`)
      return t.pass()
    }
    const lan = Namespaces.open(['alpha'], 'lan')
    const folder = mkdtempSync(join(tmpdir(), 'zmqnet-lan-'))
    t.teardown(() => {
      lan.end()
      rmSync(folder, { recursive: true })
    })
    const file = join(folder, 'program.mjs')
    writeFileSync(file, PRELUDE + program)
    const options = { prefix: lan.prefixOf('alpha'), cwd: '.', deadlineMs: MINUTE_MS }
    const { out } = await runOk(process.execPath, [file], options)
    t.regex(out.trim(), expected)
  })
}
