/** The POST to a web server that answers and closes before it has the body, with real sockets. */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import tls from 'node:tls'
import test, { type ExecutionContext } from 'ava'
import { type Content, post } from '../../../../../src/integrations/http/workers/url/url-request.ts'

/**
 * The server resets the connection before the request's first write, so that write fails before any read. The
 * request must have begun by then, because newer versions of Node.js refuse a socket with unread data.
 */
async function postAfter(t: ExecutionContext, answer: string, content: Content) {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const socket = connect(port, '127.0.0.1').pause()
  t.teardown(() => void socket.destroy())
  const [[theirs]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  for (const name of ['_write', '_writev']) {
    const write = socket[name].bind(socket)
    socket[name] = async (...args) => {
      if (!theirs.destroyed) {
        theirs.write(answer, () => theirs.resetAndDestroy())
        await once(theirs, 'close')
      }
      write(...args)
      socket.resume()
    }
  }
  const url = new URL(`http://127.0.0.1:${port}`)
  const posted = post(socket, { url, server: 'It', keepAlive() {} }, content)
  return (await posted).response
}

async function* endless() {
  for (;;) yield 'a'
}

for (const [what, content] of Object.entries({
  'a body': () => ({ headers: {}, body: 1 }),
  'an upload': () => ({ headers: {}, body: undefined, upload: endless() }),
})) {
  test(`post() reads a web server's early response, even if writing ${what} fails`, async (t) => {
    const head = 'HTTP/1.1 413 Too Large\r\ncontent-length: 7\r\n\r\n'
    const response = await postAfter(t, `${head}too big`, content())
    t.deepEqual([response.statusCode, await text(response)], [413, 'too big'])
    await t.throwsAsync(text(await postAfter(t, `${head}too`, content())), { code: 'ECONNRESET' })
    await t.throwsAsync(postAfter(t, '', content()), { message: /no answer.*before it had the whole body/ })
  })
}

test('over TLS, isReset() is true for a reset right after the last bytes, and false for a clean close', async (t) => {
  // With a shared key, TLS needs no certificate.
  const psk = Buffer.alloc(16, 1)
  const ciphers = 'PSK+HIGH'
  for (const isReset of [true, false]) {
    const server = tls.createServer({ noDelay: true, ciphers, pskCallback: () => psk }).listen(0, '127.0.0.1')
    t.teardown(() => void server.close())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const secret = { ciphers, pskCallback: () => ({ psk, identity: 'a' }), checkServerIdentity() {} }
    const socket = tls.connect({ port, host: '127.0.0.1', ...secret })
    t.teardown(() => void socket.destroy())
    const [[plain], [theirs]] = await Promise.all([
      once(server, 'connection'),
      once(server, 'secureConnection'),
      once(socket, 'secureConnect'),
    ])
    theirs.on('error', () => {})
    const url = new URL(`https://127.0.0.1:${port}`)
    const posted = post(socket, { url, server: 'It', keepAlive() {} }, { headers: {}, body: 1 })
    await once(theirs, 'data')
    await new Promise((resolve) => theirs.write('HTTP/1.0 200 OK\r\n\r\n', resolve))
    const answer = await posted
    const read = text(answer.response)
    // In one turn of the event loop, so that both are there before the next read.
    await nextTurn()
    theirs.write('ok')
    if (isReset) plain.resetAndDestroy()
    else theirs.end()
    await read
    t.is(answer.isReset(), isReset)
  }
})
