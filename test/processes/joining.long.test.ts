/** Many processes that know only one address, and form one mesh. */

import test from 'ava'
import type { NodeEvent } from '../../src/index.ts'
import { HANGS_MS, until } from '../support/mesh.ts'
import { Namespaces } from '../support/namespaces.ts'
import { NodeProcess } from '../support/node-processes.ts'

/** Twenty processes on two cores need time to start. */
const PATIENCE_MS = 4 * HANGS_MS
const FORGET_MS = 3000

/** Whether each node knows all others and nobody else, as its events say. */
function isWhole(nodes: ReadonlyMap<string, NodeProcess>): boolean {
  const names = [...nodes.keys()].sort()
  return [...nodes].every(
    ([name, { events }]) => membersOf(events) === names.filter((other) => other !== name).join(),
  )
}

/** Who is in the mesh, as the events of one node say. */
function membersOf(events: readonly NodeEvent[]): string {
  const names = new Set<string>()
  for (const event of events) {
    if (event.kind === 'member:joined') names.add(event.member)
    if (event.kind === 'member:forgotten') names.delete(event.member)
  }
  return [...names].sort().join()
}

test("M6: twenty processes form one mesh from one seed, survive the seed's death, and admit a new node", async (t) => {
  const start = (name: string, seeds: readonly string[]): Promise<NodeProcess> =>
    NodeProcess.start(t, { name, seeds, forget: FORGET_MS, bind: '127.0.0.1:0' }, ['nice'])
  const nodes = new Map([['seed', await start('seed', [])]])
  const { address } = (await nodes.get('seed')?.status()) ?? { address: '' }
  const names = Array.from({ length: 19 }, (_, index) => `node-${index + 1}`)
  const started = await Promise.all(names.map(async (name) => [name, await start(name, [address])] as const))
  for (const [name, node] of started) nodes.set(name, node)
  await until(() => isWhole(nodes), 'all know each other', PATIENCE_MS)

  await nodes.get('seed')?.kill()
  nodes.delete('seed')
  const member = await nodes.get('node-7')?.status()
  nodes.set('newcomer', await start('newcomer', [member?.address ?? '']))
  await until(() => isWhole(nodes), 'all know the newcomer, and nobody expects the seed', PATIENCE_MS)
  const order = { kind: 'request', peer: 'node-13', verb: 'who', body: undefined } as const
  t.like(await nodes.get('newcomer')?.order(order), { name: 'node-13' })
})

test('D2: a seed host name is resolved again until its DNS records lead to the three nodes', async (t) => {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined) {
    t.log(`skipped: ${obstacle}`)
    t.pass()
    return
  }
  const names = ['alpha', 'bravo', 'charlie']
  const network = Namespaces.open([...names, 'nobody'])
  t.teardown(() => network.end())
  network.nameHosts('workers', ['nobody'])
  const options = { bind: '*:7001', seeds: ['workers:7001'], insecure: true }
  const start = async (name: string): Promise<[string, NodeProcess]> => [
    name,
    await NodeProcess.start(t, { ...options, name }, network.prefixOf(name)),
  ]
  const nodes = new Map(await Promise.all(names.map(start)))
  const alpha = nodes.get('alpha') as NodeProcess
  let [seed] = (await alpha.status()).seeds
  while (seed?.problem === '') [seed] = (await alpha.status()).seeds
  t.is(membersOf(alpha.events), '')
  network.nameHosts('workers', names)
  await until(() => isWhole(nodes), 'all know each other', PATIENCE_MS)
})
