/** Bursts of gets, puts and awaited results between a release and today. 0.8 takes no batches. */

import { join } from 'node:path'
import test from 'ava'
import { HANGS_MS, local, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { recordStore } from '../../support/store-requests.ts'
import type { Release } from './release.ts'

const PATIENT = { deadline: HANGS_MS }
const times = (count, make) => Promise.all(Array.from({ length: count }, (_, index) => make(index)))

async function useInBursts(t, { store, jobs }, prefix) {
  const puts = await times(300, (index) => store.put(`${prefix}/${index}`, index, PATIENT))
  t.is(new Set(puts.map(({ revision }) => revision)).size, 300)
  t.deepEqual(
    await times(300, (index) => store.get(`${prefix}/${index}`, PATIENT)),
    puts.map(({ revision }, value) => ({ value, revision })),
  )
  const results = times(30, async (index) => jobs.result('echo', (await jobs.add('echo', index)).id, PATIENT))
  t.deepEqual(await results, await times(30, (index) => index))
}

/** `names` has the release's name or "today" for the server, the node and the client. */
export function testBursts({ withRelease }: Release, names: readonly string[]): void {
  test.serial(
    `bursts of put(), get() and jobs.result() succeed (versions of server, node, client: ${names})`,
    withRelease,
    async (t, old) => {
      const [ofServer, ofNode, ofClient] = names.map((name) => (name === 'today' ? today : old).library)
      const store = { dir: join(temporaryFolder(t), 'store') }
      await using server = await ofServer.createNode({
        name: 'server',
        bind: local(0),
        seeds: [],
        store,
        jobs: true,
      })
      server.handle('echo', (body) => body)
      await using node = await ofNode.createNode({ name: 'node', bind: local(0), seeds: [server.address] })
      await node.store.get('first', PATIENT)
      await using client = await ofClient.connect('node', { seeds: [node.address], timeout: HANGS_MS })
      const requests = recordStore(node)
      const isBatching = () =>
        requests.splice(0).some(({ kind, keys }) => kind === 'puts' || keys !== undefined)
      await useInBursts(t, node, 'node')
      t.is(isBatching(), !names.slice(0, 2).includes('0.8'))
      await useInBursts(t, client, 'client')
      t.is(
        requests.some(({ kind }) => kind === 'puts'),
        !names.includes('0.8'),
      )
    },
  )
}
