/** Who may finish a handshake: the answers of the handler to requests of ZAP. */

import { randomBytes } from 'node:crypto'
import test from 'ava'
import { Dealer } from 'zeromq'
import { ZapHandler } from '../../../src/transport/zmq/zmq-zap.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { newContext } from '../recorder.ts'

const gateKey = randomBytes(32)

test("J3: ZapHandler accepts only CURVE with the mesh's shared gate key, and reports each refused address", async (t) => {
  const context = newContext()
  const refused: string[] = []
  const handler = await ZapHandler.open(context, {
    gateKey,
    refused: (address) => refused.push(address),
    fault: t.fail,
  })
  const socket = new Dealer({ context, linger: 0, receiveTimeout: HANGS_MS })
  t.teardown(() => {
    socket.close()
    handler.close()
  })
  socket.connect('inproc://zeromq.zap.01')
  const ask = async (mechanism: string, ...credentials: Buffer[]): Promise<string[]> => {
    await socket.send(['', '1.0', '1', 'zmqnet', '::ffff:10.0.0.9', '', mechanism, ...credentials])
    return (await socket.receive()).map(String)
  }
  t.deepEqual(await ask('CURVE', gateKey), ['', '1.0', '1', '200', '', '', ''])
  t.deepEqual(refused, [])
  for (const [mechanism, ...credentials] of [
    ['CURVE', randomBytes(32)],
    ['CURVE', gateKey.subarray(1)],
    ['CURVE'],
    ['NULL'],
    ['PLAIN', gateKey, gateKey],
  ] as const) {
    t.deepEqual(await ask(mechanism, ...credentials), ['', '1.0', '1', '400', '', '', ''])
    t.deepEqual(refused.splice(0), ['10.0.0.9'])
  }
})

test('J3: ZapHandler.open() waits for a closing handler of the same context, and fails with EADDRINUSE for an open one', async (t) => {
  const context = newContext()
  const options = { gateKey, refused: () => undefined, fault: () => undefined }
  const first = await ZapHandler.open(context, options)
  const second = ZapHandler.open(context, options)
  first.close()
  const handler = await second
  await t.throwsAsync(ZapHandler.open(context, options), { code: 'EADDRINUSE' })
  handler.close()
})
