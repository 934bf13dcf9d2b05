/** A search of an older node ends no session at a node of today, and each finds the other through a proxy. */

import test from 'ava'
import { HANGS_MS, local, until } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { start } from './data.ts'
import { PATIENT } from './mesh.ts'

/** An older node searches every 15 to 30 s. */
const SEARCH_MS = 30_000 + HANGS_MS

/** The searcher has a link to the listener when its second seed begins to lead there too. */
async function searchThroughProxy(t, searcherVersion, listenerVersion) {
  const listener = await start(t, listenerVersion, { name: 'listener' })
  const port = Number(listener.address.split(':').at(-1))
  const proxy = await TcpProxy.start(t, port)
  proxy.cut()
  const searcher = await start(t, searcherVersion, { name: 'searcher', seeds: [local(port), proxy.address] })
  listener.handle('echo', (body) => body)
  t.is(await searcher.call('echo', 1, PATIENT), 1)
  const downs = []
  searcher.on('link:down', (event) => downs.push(event))
  proxy.mend()
  const isAnswered = () => searcher.status().seeds.every(({ answeredBy }) => answeredBy === 'listener')
  await until(isAnswered, 'the listener has answered at both seeds', SEARCH_MS)
  t.is(await searcher.call('echo', 2, PATIENT), 2)
  return downs
}

test('a node keeps its link to a peer when it discovers the same peer at a second seed address', async (t) => {
  t.deepEqual(await searchThroughProxy(t, today, today), [])
})

for (const name of ['0.2', '0.11']) {
  const withRelease = loadRelease(name)

  test(
    `a ${name} node keeps its link to a current peer when it discovers it at a second seed address`,
    withRelease,
    async (t, old) => {
      t.deepEqual(await searchThroughProxy(t, old, today), [])
    },
  )

  test(
    `calls to a ${name} peer still succeed after a node discovers it at a second seed address`,
    withRelease,
    async (t, old) => {
      await searchThroughProxy(t, today, old)
    },
  )
}
