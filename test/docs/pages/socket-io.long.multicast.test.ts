/** The code of the guide to Socket.IO does what the guide says. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ExecutionContext } from 'ava'
import { Server } from 'socket.io'
import { io } from 'socket.io-client'
import { createAdapter } from '../../../src/integrations/socket.io/adapter.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

/** A server with one browser in its lobby. */
async function chat(t: ExecutionContext, options: { maxBody?: number } = {}) {
  const node = await libraryFor(t).createNode({ network: 'chat', ...options })
  const http = createServer().listen(0, '127.0.0.1')
  const server = new Server(http, { adapter: createAdapter(node) })
  server.on('connection', (socket) => socket.join('lobby'))
  await once(http, 'listening')
  const browser = io(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
    transports: ['websocket'],
  })
  t.teardown(() => browser.close() && server.close())
  const next = (event: string) => new Promise((resolve) => browser.once(event, resolve))
  await next('connect')
  await node.ready(HANGS_MS)
  return { node, server, next }
}

testPage('docs/guides/socket-io.md', {
  fetchSockets: async (t, code) => {
    await chat(t)
    t.deepEqual((await evaluate(t, code, await chat(t))).printed.lines, ['2 in the lobby'])
  },
  "'channel:lost'": async (t, code) => {
    const here = await chat(t)
    const there = await chat(t, { maxBody: 2 ** 20 })
    await evaluate(t, code, here)
    there.node.on('channel:lost', () => {})
    const reload = here.next('reload')
    there.server.emit('said', 'x'.repeat(2 ** 21))
    there.server.emit('said', 'hello')
    await t.notThrowsAsync(reload)
  },
  'server.close()': async (t, code) => {
    const said = (await chat(t)).next('said')
    const closing = await chat(t)
    closing.server.emit('said', 'goodbye')
    await evaluate(t, code, closing)
    t.is(await said, 'goodbye')
  },
})
