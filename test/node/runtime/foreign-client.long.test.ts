/** A client that knows only docs/reference/protocol.md, at real nodes. */

import { randomBytes } from 'node:crypto'
import type { ExecutionContext } from 'ava'
import { vectors } from '../../core/wire/vectors.ts'
import { test } from '../../support/both-sockets.ts'
import { dial, type ForeignClient, type ForeignOptions, valueIn } from '../../support/foreign-client.ts'
import { local, peersOf, portOf, startMesh, startNode } from '../../support/mesh.ts'
import { hello, RawDealer } from '../../support/raw-socket.ts'

const MIB = 1024 * 1024
/** What `{"result": ...}` adds to bytes of 64 KiB or more. */
const WRAPPER_BYTES = 13
const DATA = randomBytes(3 * MIB)
const [UNKNOWN_VERB, HANDLER_FAILED, BAD_BODY] = [0, 1, 7]
const [OFFER, CHUNK, CREDIT] = [0x20, 0x21, 0x22]

/** The client is at alpha. */
async function start(t: ExecutionContext, options?: ForeignOptions) {
  const mesh = await startMesh(t, ['alpha', 'bravo'])
  for (const node of [mesh.alpha, mesh.bravo]) node.handle('bytes', (count) => DATA.subarray(0, count))
  const address = local(portOf(mesh.peers, 'alpha'))
  const client = dial(address, options)
  t.teardown(() => client.close())
  return { ...mesh, address, client }
}

/** Opens a subscription. The function that it returns reads so many items, after it has skipped some. */
async function subscribe(client: ForeignClient, filter: string, history = 0) {
  let { next } = await client.order('subscribe', 'id', filter, history, 0)
  return async (count: number, skipped = 0) => {
    const items = []
    for (next += skipped; items.length < count; ) {
      const result = await client.order('subscribe', 'id', filter, history, next)
      if (result.next !== next) throw new Error('The node has lost the subscription')
      next += result.items.length
      items.push(...result.items)
    }
    return items
  }
}

test('K1, U2: a third-party client without chunk support gets unchunked replies of up to 1 MiB from any member', async (t) => {
  const { client, bravo } = await start(t)
  for (const count of [10, 8191, 8192, 100_000, MIB / 2, MIB - WRAPPER_BYTES]) {
    const reply = await client.order('call', 'bytes', { to: 'bravo' }, count)
    t.true(DATA.subarray(0, count).equals(reply), `${count} bytes`)
  }
  // Together, they are more than the send queue of the node holds.
  const replies = await Promise.all(Array.from({ length: 20 }, () => client.request('bytes', MIB)))
  t.true(replies.every((reply) => DATA.subarray(0, MIB).equals(reply)))
  bravo.handle('size', (body) => body.length)
  t.is(await client.order('call', 'size', {}, DATA.subarray(0, 1_000_000)), 1_000_000)
  const tooLarge = await t.throwsAsync(client.request('bytes', MIB + 1), { message: /limit is 1048576/ })
  t.like(tooLarge, { reason: HANDLER_FAILED })
  t.false([OFFER, CHUNK, CREDIT].some((kind) => client.kinds.has(kind)))
})

test('K18, K19: a third-party client with chunk support gets small and large replies', async (t) => {
  const { client } = await start(t, { takesChunks: true })
  for (const count of [10, 8192, 100_000, MIB, 3 * MIB]) {
    const reply = await client.order('call', 'bytes', { to: 'bravo' }, count)
    t.true(DATA.subarray(0, count).equals(reply), `${count} bytes`)
  }
  t.true([OFFER, CHUNK, CREDIT].every((kind) => client.kinds.has(kind)))
})

test('U1: a third-party client gets a distinct error code for each kind of call failure', async (t) => {
  const { client, bravo } = await start(t)
  bravo.handle('fail', () => Promise.reject(Object.assign(new Error('no stock'), { code: 'E', data: [1] })))
  bravo.handle('nothing', (body) => void t.is(body, undefined))
  t.deepEqual(await client.request('zmqnet.call', ['nothing', { to: 'bravo' }]), {})
  t.like(await t.throwsAsync(client.order('call', 'fail', { to: 'bravo' })), {
    code: 'HANDLER_FAILED',
    outcome: 'handled',
    safeToRetry: false,
    peer: 'bravo',
    remote: { message: 'no stock', code: 'E', data: [1] },
  })
  await t.throwsAsync(client.order('call', 'nobody', { wait: 1 }), { code: 'NO_PROVIDER' })
  await t.throwsAsync(client.order('call', 'zmqnet.echo', {}), { code: 'NOT_ALLOWED' })
  await t.throwsAsync(client.order('publish', 'a/#', {}, 1), { code: 'INVALID_ARGUMENT' })
  await t.throwsAsync(client.order('subscribe', 'id', 'a/#/b', 0, 0), { code: 'INVALID_ARGUMENT' })
  t.like(await t.throwsAsync(client.request('zmqnet.call', 'bytes')), { reason: BAD_BODY })
  t.like(await t.throwsAsync(client.request('nobody')), { reason: UNKNOWN_VERB })
})

test('U3, U4, U5, U6, U8: a third-party client can publish and subscribe', async (t) => {
  const { client, bravo } = await start(t)
  const atBravo = await bravo.subscribe('orders')
  const published = await client.order('publish', 'orders', { until: 1, headers: { a: 'b' } }, { count: 2 })
  t.deepEqual(published, { seq: 1, ok: true, acked: ['bravo'], behind: [] })
  t.like((await atBravo.next()).value, { value: { count: 2 }, headers: { a: 'b' } })

  await bravo.publish('news/eu', 'earlier')
  const read = await subscribe(client, 'news/#', 1)
  t.deepEqual((await read(1)).map(valueIn), ['earlier'])
  const values = [{ text: 'hello' }, Buffer.from('raw'), undefined]
  for (const value of values) await bravo.publish('news/eu', value)
  const items = await read(3)
  t.deepEqual(items.map(valueIn), values)
  t.like(items[0].about, { topic: 'news/eu', from: 'bravo', seq: 2, headers: {} })

  t.is(await client.order('subscribe', 'id', 'news/#', 1, 'busy'), undefined)
  t.is(await client.order('subscribe', 'id', 'news/#', 1, 'end'), undefined)
  await t.throwsAsync(read(1), { message: 'The node has lost the subscription' })
})

test('U9: a third-party client can set, read, subscribe to and clear a retained value', async (t) => {
  const { client, bravo } = await start(t)
  const read = async () => (await client.request('zmqnet.retained', 'door')).result
  t.is(await read(), null)
  t.deepEqual((await client.order('publish', 'door', { retain: true }, 'open')).unsaved, [])
  t.is(await bravo.retained('door'), 'open')
  const found = await read()
  t.deepEqual([valueIn(found), found.from, found.seq], ['open', 'alpha', 1])

  const ask = (next: number) => client.order('subscribe', 'id', 'door', 0, next, false, true)
  const { next } = await ask(0)
  const [first] = (await ask(next)).items
  t.is(valueIn(first), 'open')
  t.like(first.about, { retained: true, replayed: true })

  await client.order('publish', 'door', { retain: true })
  const [clearing] = (await ask(next + 1)).items
  t.like(clearing, { body: { type: 'none' }, about: { retained: true, replayed: undefined } })
  t.is(await read(), null)
})

test('U7: a third-party client can skip an oversized message and continue its subscription', async (t) => {
  const { client, alpha } = await start(t)
  const read = await subscribe(client, 'files')
  const sizes = [400_000, 900_000, 100_000]
  for (const size of [...sizes, 2 * MIB, 10])
    await alpha.publish('files', DATA.subarray(0, size), { whenSlow: 'skip' })
  t.deepEqual(
    (await read(3)).map((item) => valueIn(item).length),
    sizes,
  )
  t.like(await t.throwsAsync(read(1)), { reason: HANDLER_FAILED })
  t.deepEqual((await read(1, 1)).map(valueIn), [DATA.subarray(0, 10)])
})

test('R16: a third-party client can make requests again after its node restarts', async (t) => {
  const peers = await peersOf(['alpha'])
  const first = await startNode(t, { name: 'alpha', peers })
  const client = dial(local(portOf(peers, 'alpha')))
  t.teardown(() => client.close())
  t.is(await client.request('zmqnet.echo', 1), 1)
  await first.close()
  await startNode(t, { name: 'alpha', peers })
  // The first request may have been on its way to the old process.
  await client.request('zmqnet.echo', 2).catch(({ message }) => t.is(message, 'The outcome is unknown'))
  t.is(await client.request('zmqnet.echo', 3), 3)
})

test('U2, U3: a node answers the requests in docs/reference/vectors.json with the replies there', async (t) => {
  const { address, bravo } = await start(t)
  bravo.handle('greet', (name) => `hello, ${name}`)
  const dealer = new RawDealer(t, address)
  await dealer.say(hello())
  await dealer.first('welcome')
  for (const clause of ['U2', 'U3']) {
    const [request, reply] = vectors.filter((vector) => vector.clause === clause)
    const from = dealer.heard.length
    await dealer.send(...(request?.frames ?? []))
    const { body } = await dealer.first('reply', from)
    t.true(reply?.frames[0]?.subarray(-body.bytes.length).equals(body.bytes))
  }
})
