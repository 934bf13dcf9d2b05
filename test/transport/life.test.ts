/**
 * The edges of a transport's life: the addresses and versions that it takes, its company in one process, its
 * last words.
 */

import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import type { SendResult } from '../../src/transport/transport.ts'
import { zmqTransport } from '../../src/transport/zmq/zmq.ts'
import { test } from '../support/both-sockets.ts'
import { runToEnd } from '../support/child.ts'
import { HANGS_MS } from '../support/mesh.ts'
import { skipsWithout, skipsWithoutIpv6 } from '../support/skip.ts'
import { ipcEndpoint, open, Recorder, send, tcpEndpoint } from './recorder.ts'

const isUp = (seen: { kind: string }): boolean => seen.kind === 'up'

test('listen() on an address in use fails with EADDRINUSE, and the message names the address', async (t) => {
  const taken = createServer()
  t.teardown(() => taken.close())
  const endpoint = await tcpEndpoint(taken)
  const server = open(t, { rebindMs: 100 })
  const error = await t.throwsAsync(server.transport.listen(endpoint))
  t.is((error as NodeJS.ErrnoException).code, 'EADDRINUSE')
  t.is(error?.message, `Cannot listen on ${endpoint}: the address is in use`)
})

test('close() rejects a listen() that is still waiting for an address in use', async (t) => {
  const taken = createServer()
  t.teardown(() => taken.close())
  const server = open(t, { rebindMs: 60_000 })
  const listening = server.transport.listen(await tcpEndpoint(taken))
  await server.transport.close()
  await t.throwsAsync(listening)
})

test('listen() on * or [::] accepts both IPv4 and IPv6 connections', async (t) => {
  if (await skipsWithoutIpv6(t)) return
  for (const all of ['tcp://*:0', 'tcp://[::]:0']) {
    const server = open(t)
    const port = (await server.transport.listen(all)).split(':').at(-1)
    for (const host of ['127.0.0.1', '[::1]', 'localhost']) {
      const client = open(t)
      client.transport.dial([`tcp://${host}:${port}`])
      t.is((await client.recorder.first(isUp)).kind, 'up')
    }
  }
})

test('listen() on 0.0.0.0 binds the IPv4 wildcard address, not the IPv6 one', async (t) => {
  t.regex(await open(t).transport.listen('tcp://0.0.0.0:0'), /^tcp:\/\/0\.0\.0\.0:\d+$/)
})

test('listen() on an ipc:// path accepts connections', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const [server, client] = [open(t), open(t)]
  const endpoint = ipcEndpoint(t)
  t.is(await server.transport.listen(endpoint), endpoint)
  client.transport.dial([endpoint])
  await client.recorder.first(isUp)
})

test('listen() on an ipc:// path in use fails with EADDRINUSE, and the first listener keeps working', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const [first, second, client] = [open(t), open(t, { rebindMs: 60 }), open(t)]
  const endpoint = ipcEndpoint(t)
  await first.transport.listen(endpoint)
  await t.throwsAsync(second.transport.listen(endpoint), { code: 'EADDRINUSE' })
  const link = client.transport.dial([endpoint])
  await client.recorder.first(isUp)
  t.is(await send(client.transport, link, ['hello']), 'sent')
  await first.recorder.first(({ kind }) => kind === 'receive')
})

test('of three concurrent listen() calls on one ipc:// path, one succeeds and two fail with EADDRINUSE', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const endpoint = ipcEndpoint(t)
  const listening = [1, 2, 3].map(() => open(t, { rebindMs: 0 }).transport.listen(endpoint))
  const results = await Promise.allSettled(listening)
  const refused = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.code] : []))
  t.deepEqual(refused, ['EADDRINUSE', 'EADDRINUSE'])
})

test('listen() reuses a stale socket file that a crashed process left behind', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const endpoint = ipcEndpoint(t)
  const path = endpoint.slice('ipc://'.length)
  const script = `require('net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`
  await runToEnd(process.execPath, ['-e', script])
  t.true(existsSync(path))
  const [server, client] = [open(t), open(t)]
  await server.transport.listen(endpoint)
  client.transport.dial([endpoint])
  await client.recorder.first(isUp)
})

test('listen() reports an error if the advertised host name resolves to an address that it is not bound to', async (t) => {
  if (skipsWithout(t, '127.0.0.2')) return
  const [right, wrong] = [open(t), open(t)]
  await right.transport.listen('tcp://*:0', 'tcp://localhost:7000')
  await wrong.transport.listen('tcp://127.0.0.2:0', 'tcp://localhost:7000')
  await wrong.recorder.until(() => wrong.recorder.faults.length > 0)
  t.regex(
    wrong.recorder.faults[0] as string,
    /^Peers dial tcp:\/\/localhost:7000, which is .*127\.0\.0\.1.*: this node does not listen/,
  )
  t.deepEqual(right.recorder.faults, [])
})

test('a dial to an unresolvable host goes down as "silent", reports the host name, and is retried', async (t) => {
  const client = open(t, { redialMs: 10 })
  client.transport.dial(['tcp://no-such-host.invalid:7000'])
  await client.recorder.until(() => client.recorder.downs.length >= 2)
  t.true(client.recorder.downs.every((cause) => cause === 'silent'))
  t.regex(client.recorder.faults[0] as string, /no-such-host\.invalid/)
})

test('dial() of an invalid endpoint reports a "Cannot dial" error instead of throwing', async (t) => {
  const key = 'A'.repeat(43)
  for (const endpoint of [
    'bravo',
    'tcp:3/bravo:7000',
    'tcp://bravo',
    'tcp://127.0.0.1:0',
    'tcp://127.0.0.1:65536',
    'udp://127.0.0.1:1',
    'ipc://',
    `${key}@tcp://127.0.0.1:7000`,
  ]) {
    const { transport, recorder } = open(t, { redialMs: 10 })
    transport.dial([endpoint])
    await recorder.until(() => recorder.downs.length >= 2)
    t.regex(recorder.faults[0] ?? '', /^Cannot dial .*: (expected tcp|its key)/, endpoint)
  }
})

test('messages from early dialers are all delivered, but only after listen() has resolved', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const { transport, recorder } = open(t)
  const endpoint = ipcEndpoint(t)
  const guests = Array.from({ length: 24 }, () => open(t, { redialMs: 1, redialMaxMs: 5 }))
  for (const guest of guests) {
    const connection = guest.transport.dial([endpoint])
    void guest.recorder.first(isUp).then(() => send(guest.transport, connection, ['hello']))
  }
  await transport.listen(endpoint)
  t.is(recorder.count('receive'), 0)
  await recorder.until(() => recorder.count('receive') === guests.length)
})

test('closing one of two transports in a process leaves the other running, which sees its link as "closed"', async (t) => {
  const recorder = new Recorder()
  const make = zmqTransport({ silentAfterMs: HANGS_MS, dialTimeoutMs: HANGS_MS })
  const [one, two] = [make(recorder), make(recorder)]
  t.teardown(() => Promise.all([one.close(), two.close()]))
  const link = two.dial([await one.listen('tcp://127.0.0.1:0')])
  await recorder.first(isUp)
  await one.close()
  await recorder.first((seen) => seen.kind === 'down' && seen.connection === link)
  t.deepEqual(recorder.downs.slice(0, 1), ['closed'])
})

test('a large message that is sent just before close() is still delivered', async (t) => {
  const [server, client] = [open(t), open(t, { lingerMs: HANGS_MS })]
  const link = client.transport.dial([await server.transport.listen('tcp://127.0.0.1:0')])
  await client.recorder.first(isUp)
  const results: SendResult[] = []
  client.transport.send(link, [Buffer.from('goodbye'), Buffer.alloc(500_000)], (result) =>
    results.push(result),
  )
  await client.transport.close()
  t.deepEqual(results, ['sent'])
  await server.recorder.first((seen) => seen.kind === 'receive')
  t.is(server.recorder.texts[0]?.[0], 'goodbye')
})
