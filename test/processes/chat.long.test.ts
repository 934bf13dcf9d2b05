/** Socket.IO servers in processes of their own, connected by the mesh: the example of a chat. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { io as connect } from 'socket.io-client'
import { Example } from '../support/example.ts'
import { freePorts, peersOf, temporaryFolder, until } from '../support/mesh.ts'

test('the Socket.IO chat example relays between two servers, also after one is killed and restarted', async (t) => {
  const folder = temporaryFolder(t)
  const ports = await freePorts(2)
  const peers = await peersOf(ports.map((port) => `chat-${port}`))
  writeFileSync(join(folder, 'peers.json'), JSON.stringify(peers))
  const start = async (port: number): Promise<Example> => {
    const example = new Example(t, 'chat.mjs', { folder, args: [String(port)] })
    await example.shows(`A chat is at http://127.0.0.1:${port}`)
    return example
  }
  const servers = await Promise.all(ports.map(start))
  const users = ports.map((port) => {
    const client = connect(`http://127.0.0.1:${port}`, { reconnectionDelayMax: 100 })
    t.teardown(() => client.disconnect())
    const heard = new Set<string>()
    client.on('said', (text) => heard.add(text))
    return { client, heard }
  })
  const [ann, bob] = users as [(typeof users)[0], (typeof users)[0]]
  /** The servers may not have met yet, so it is said until it is heard. */
  const talk = (from: typeof ann, to: typeof ann, text: string): Promise<boolean> =>
    until(() => {
      if (from.client.connected && to.client.connected) from.client.emit('say', text)
      return to.heard.has(text)
    }, `"${text}" is heard`)

  await talk(ann, bob, 'hello')
  await talk(bob, ann, 'hello yourself')
  await servers[1]?.end()
  await until(() => !bob.client.connected, 'Bob has lost his server')
  await start(ports[1] ?? 0)
  await talk(ann, bob, 'are you back?')
  await talk(bob, ann, 'yes')
  t.pass()
})
