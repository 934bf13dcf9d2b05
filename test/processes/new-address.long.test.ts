/**
 * A machine gets another IP address while its node runs. Real processes in network namespaces.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { Authority } from '../../src/index.ts'
import { startProgram } from '../support/child.ts'
import { HANGS_MS, temporaryFolder } from '../support/mesh.ts'
import { Namespaces } from '../support/namespaces.ts'
import { skip } from '../support/skip.ts'

/** The server changes the address of the device, and then each of them must reach the other. */
const PROGRAM = `
import { execSync } from 'node:child_process'
import { createNode } from 'zmqnet'
const { options, change } = JSON.parse(process.argv[1])
const node = await createNode(options)
const patient = { deadline: ${HANGS_MS} }
node.handle(node.name, () => (change === undefined ? node.call('server', 0, { ...patient, to: 'server' }) : 21))
if (change !== undefined) {
  await node.call('device', 0, { ...patient, wait: ${HANGS_MS} })
  execSync(change)
  const startedAt = Date.now()
  console.log(await node.call('device', 0, { ...patient, to: 'device' }), node.peers()[0].address)
  console.error(Date.now() - startedAt, 'ms')
  await node.close({ drain: 0 })
}`

for (const moving of ['device', 'server']) {
  test(`in a secure mesh, the ${moving} node is reachable again after its IP address changes`, async (t) => {
    const obstacle = Namespaces.obstacle()
    if (obstacle !== undefined) {
      t.log(`skipped: ${obstacle}`)
      t.pass()
      return
    }
    const network = Namespaces.open(['server', 'device'], 'lan')
    t.teardown(() => network.end())
    const invite = Authority.create('home').invite('*').line
    const start = (name: string, more: object, change?: string) => {
      const input = JSON.stringify({ options: { name, invite, bind: '*:3264', ...more }, change })
      const options = { prefix: network.prefixOf(name), cwd: '.' }
      return startProgram(t, process.execPath, ['--input-type=module', '-e', PROGRAM, input], options)
    }
    const ip = `${network.prefixOf(moving).join(' ')} ip addr`
    const change = `${ip} del ${network.addressOf(moving)}/24 dev eth0; ${ip} add 10.78.0.9/24 dev eth0`
    start('device', { seeds: [`${network.addressOf('server')}:3264`] })
    const { out, err } = await start('server', {}, change).ended()
    t.log(err)
    t.regex(out, moving === 'device' ? /^21 \S+@10\.78\.0\.9:3264\n/ : /^21 /)
  })
}

/** Three nodes of one machine call each other before and after it loses its address. */
const ONE_MACHINE = `
import { execSync } from 'node:child_process'
import { createNode } from 'zmqnet'
const options = { network: 'home', insecure: true, seeds: ['alpha:3264'] }
const nodes = []
for (const port of [3264, 3265, 3266])
  nodes.push(await createNode({ ...options, name: 'n' + port, bind: '*:' + port }))
for (const node of nodes) node.handle(node.name, () => 1)
const callAll = () =>
  Promise.all(nodes.flatMap((from) => nodes.map((to) => from.call(to.name, 0, { wait: ${HANGS_MS} }))))
await callAll()
console.log(nodes[0].peers().map(({ addresses }) => addresses[0].split(':')[0]).join())
console.log(execSync('ss -Htn state established not dst 127.0.0.0/8').length)
let downs = 0
for (const node of nodes) node.on('link:down', () => downs++)
execSync(process.argv[1])
// The nodes have noticed the loss when they advertise only the name.
while (nodes.some((node) => node.peers().some(({ addresses }) => addresses.length > 1))) await callAll()
console.log((await callAll()).length, downs)
await Promise.all(nodes.map((node) => node.close({ drain: 0 })))`

test('nodes seeded with their own host name link over loopback, and stay linked when the host loses its IP', async (t) => {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined && skip(t, obstacle)) return
  const network = Namespaces.open(['alpha'], 'lan')
  t.teardown(() => network.end())
  const hosts = join(temporaryFolder(t), 'hosts')
  writeFileSync(hosts, '127.0.0.1 localhost\n127.0.1.1 alpha\n')
  const asDebian = `hostname alpha; mount --bind ${hosts} /etc/hosts; exec "$@"`
  const prefix = [...network.prefixOf('alpha'), 'unshare', '--uts', 'sh', '-ec', asDebian, '-']
  const address = network.addressOf('alpha')
  const args = ['--input-type=module', '-e', ONE_MACHINE, `ip addr del ${address}/24 dev eth0`]
  const { out, err } = await startProgram(t, process.execPath, args, { prefix, cwd: '.' }).ended()
  t.is(out, `${address},${address}\n0\n9 0\n`, err)
})
