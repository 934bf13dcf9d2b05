/** Which sockets dial in a secure mesh, on each platform. libzmq gets a server key only for ipc on Windows. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { loadSockets } from '../../../src/node/runtime/real-sockets.ts'
import { curveMechanisms, loadPrimitives } from '../../../src/transport/curve/curve.ts'
import { secureTransport } from '../../../src/transport/secure-transport.ts'
import { TRANSPORT_SETTINGS } from '../../../src/transport/settings.ts'
import { zmqSockets } from '../../../src/transport/zmq/zmq.ts'
import { ZmqSockets } from '../../../src/transport/zmq/zmq-sockets.ts'
import { pathsUnder } from '../../house/source-file.ts'
import { LogLines } from '../../support/mesh.ts'
import { skipsWithout } from '../../support/skip.ts'
import { memberKeys } from '../../transport/keys.ts'
import { ipcEndpoint, open, Recorder, send } from '../../transport/recorder.ts'

const KEYS = memberKeys()

/** Collects the server key of each DEALER of libzmq. */
function watchDealers(t) {
  const { dealer } = ZmqSockets.prototype
  const keys = []
  ZmqSockets.prototype.dealer = function (isIpv6, serverKey) {
    keys.push(serverKey)
    return dealer.call(this, isIpv6, serverKey)
  }
  t.teardown(() => {
    ZmqSockets.prototype.dealer = dealer
  })
  return keys
}

async function listen(t, endpoint) {
  const server = open(t, {}, KEYS)
  return { ...server, endpoint: await server.transport.listen(endpoint) }
}

for (const platform of ['linux', 'darwin', 'win32'])
  for (const isClient of [false, true])
    for (const sockets of [undefined, 'libzmq'])
      test.serial(
        `secure dials use libzmq only for ipc on Windows (${platform}, ${isClient ? 'client' : 'node'}, ${sockets ?? 'default'})`,
        async (t) => {
          if (skipsWithout(t, 'Unix sockets')) return
          const [keys, log, recorder] = [watchDealers(t), new LogLines(), new Recorder()]
          const loaded = await loadSockets({ security: {}, sockets, isClient, log }, platform)
          const transport = loaded.transport(recorder, KEYS)
          t.teardown(() => transport.close())
          const reach = async (endpoint) => {
            const server = await listen(t, endpoint)
            const link = transport.dial([server.endpoint])
            await recorder.first(({ kind, connection }) => kind === 'up' && connection === link)
            await send(transport, link, ['hi'])
            await server.recorder.first(({ kind }) => kind === 'receive')
          }
          await reach('tcp://127.0.0.1:0')
          t.deepEqual([keys, log.lines], [[], []])
          await reach(ipcEndpoint(t))
          await reach(ipcEndpoint(t))
          const isException = platform === 'win32'
          t.deepEqual(new Set(keys), new Set(isException ? [KEYS.own.publicKey] : []))
          t.is(log.matching(/^warn Dials ipc:.* with libzmq/).length, isException ? 1 : 0)
        },
      )

test('only one libzmq socket sets curveServerKey, and it refuses secure dials other than ipc on Windows', (t) => {
  const paths = pathsUnder('src', '.ts')
  const using = (pattern) => paths.filter((path) => pattern.test(readFileSync(path, 'utf8')))
  t.deepEqual(using(/curveServerKey/), ['src/transport/zmq/zmq-sockets.ts'])
  t.deepEqual(using(/\.dealer\(/), ['src/transport/zmq/zmq.ts'])
  for (const [endpoint, platform] of [
    ['tcp://127.0.0.1:1', 'linux'],
    ['tcp://127.0.0.1:1', 'win32'],
    [ipcEndpoint(t), 'linux'],
  ]) {
    const { dial } = zmqSockets(TRANSPORT_SETTINGS, KEYS, platform)
    t.throws(() => dial(endpoint, KEYS.own.publicKey, {}), { message: /our own handshake/ })
  }
})

test('without the libzmq add-on, a secure ipc dial on Windows fails, and reports the reason once', async (t) => {
  const problem = Object.assign(new Error('Cannot use libzmq'), { code: 'CONFIG' })
  const deps = { mechanisms: curveMechanisms(loadPrimitives()), loadLibzmq: () => Promise.reject(problem) }
  const recorder = new Recorder()
  const transport = secureTransport({ redialMs: 5 }, { ...deps, warn() {} }, 'win32')(recorder, KEYS)
  t.teardown(() => transport.close())
  transport.dial([ipcEndpoint(t)])
  await recorder.until(() => recorder.reasons.filter((reason) => reason === 'no handshake').length >= 3)
  t.is(recorder.faults.length, 1)
  t.regex(recorder.faults[0], /Cannot use libzmq/)
})
