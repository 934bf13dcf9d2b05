/** Socket.IO servers of release 0.2 and of today in one mesh. */

import { createServer } from 'node:http'
import test from 'ava'
import { Server } from 'socket.io'
import { peersOf, until } from '../../support/mesh.ts'
import { loadRelease, socketIoOf, today, type Version } from '../../support/release.ts'

const withRelease = loadRelease('0.2')
const NAMES = ['alpha', 'bravo', 'old']
const SPACES = ['/', '/team']

/** Each server gets one answer from each other one, in each namespace. */
async function askAround(servers: readonly Server[]): Promise<string[]> {
  const answers: string[] = []
  for (const space of SPACES.flatMap((name) => servers.map((server) => server.of(name)))) {
    let count = 0
    await until(() => {
      void space.adapter.serverCount().then((current) => {
        count = current
      })
      return count === servers.length
    }, 'the servers know each other')
    answers.push((await space.serverSideEmitWithAck('who')).map(String).toSorted().join())
  }
  return answers
}

test(
  'Socket.IO servers on 0.2 and current nodes answer each other, before and after an upgrade',
  withRelease,
  async (t, release) => {
    const peers = await peersOf(NAMES)
    let asked = 0
    const start = async (name: string, version: Version) => {
      const node = await version.library.createNode({ name, peers })
      const server = new Server(createServer(), { adapter: socketIoOf(version).createAdapter(node) })
      const stop = () => server.close().then(() => node.close())
      t.teardown(stop)
      for (const space of SPACES)
        server.of(space).on('who', (reply) => {
          asked += 1
          reply(Buffer.from(name))
        })
      return { server, stop }
    }
    const others = [(await start('alpha', today)).server, (await start('bravo', today)).server]
    const old = await start('old', release)
    const expected = SPACES.flatMap(() => ['bravo,old', 'alpha,old', 'alpha,bravo'])
    t.deepEqual(await askAround([...others, old.server]), expected)
    t.is(asked, 12)
    await old.stop()
    t.deepEqual(await askAround(others), ['bravo', 'alpha', 'bravo', 'alpha'])
    t.deepEqual(await askAround([...others, (await start('old', today)).server]), expected)
  },
)
