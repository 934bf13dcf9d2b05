/** The table of inbound connections: any routing id finds its connection, and the table has a bound. */

import test from 'ava'
import fc from 'fast-check'
import type { ConnectionId } from '../../../src/base/ids.ts'
import { InboundConnectionTable } from '../../../src/transport/connections/inbound.ts'
import type { SendResult } from '../../../src/transport/transport.ts'

function table(
  limit: number,
  judge: () => SendResult = () => 'gone',
  isMember: (connection: ConnectionId) => boolean = () => false,
): InboundConnectionTable {
  let last = 0
  const newConnection = (): ConnectionId => {
    last += 1
    return last as ConnectionId
  }
  return new InboundConnectionTable({ limit, newConnection, judge, isMember })
}

/** An id as libzmq makes them. */
function automatic(number: number): Buffer {
  const id = Buffer.alloc(5)
  id.writeUInt32BE(number, 1)
  return id
}

/** One of libzmq's, one that a peer chose, and none. */
const IDS = [automatic(1), Buffer.from('chosen'), Buffer.alloc(0)]

test('InboundConnectionTable maps equal routing IDs to one connection, and different IDs to different ones', (t) => {
  const anyId = fc.oneof(
    fc.uint8Array({ maxLength: 6 }),
    fc.uint8Array({ minLength: 255, maxLength: 255 }),
    fc.nat(0xffffffff).map((number) => new Uint8Array(automatic(number))),
  )
  const property = fc.property(fc.array(anyId, { maxLength: 40 }), (ids) => {
    const inbounds = table(1000)
    const twin = new Map<string, ConnectionId>()
    for (const id of ids) {
      const { connection } = inbounds.hear(Buffer.from(id))
      const text = Buffer.from(id).toString('hex')
      if ((twin.get(text) ?? connection) !== connection) return false
      twin.set(text, connection)
      if (!inbounds.get(connection)?.routingId.equals(id)) return false
    }
    return inbounds.size === twin.size && new Set(twin.values()).size === twin.size
  })
  t.notThrows(() => fc.assert(property, { seed: 7, numRuns: 500 }))
})

test('get() does not find a released connection, and its next message restores the same connection ID', (t) => {
  const inbounds = table(10)
  for (const id of IDS) {
    const { connection } = inbounds.hear(id)
    inbounds.release(connection)
    inbounds.release(connection)
    t.is(inbounds.get(connection), undefined)
    t.is(inbounds.size, 0)
    t.is(inbounds.hear(id).connection, connection)
    t.is(inbounds.get(connection)?.connection, connection)
    inbounds.release(connection)
  }
})

test('InboundConnectionTable remembers the IDs of only the last 1,024 released connections', (t) => {
  const inbounds = table(10_000)
  for (let number = 0; number <= 1024; number += 1)
    inbounds.release(inbounds.hear(automatic(number)).connection)
  t.is(inbounds.hear(automatic(1)).connection, 2 as ConnectionId)
  t.is(inbounds.hear(automatic(0)).connection, 1026 as ConnectionId, 'the first of them was forgotten')
})

test('InboundConnectionTable stays within its limit in a connection flood, and keeps an active connection', (t) => {
  const inbounds = table(160)
  const loyal = inbounds.hear(automatic(0)).connection
  for (let stranger = 1; stranger <= 10_000; stranger += 1) {
    inbounds.hear(automatic(stranger))
    t.is(inbounds.hear(automatic(0)).connection, loyal)
    if (inbounds.size > 160) t.fail(`the table holds ${inbounds.size}`)
  }
  t.true(inbounds.size >= 150, 'only a part of the table is forgotten at a time')
})

test('InboundConnectionTable copies a routing ID into a buffer of exactly its size', (t) => {
  const inbounds = table(10)
  const id = automatic(7)
  for (const routingId of [id, Buffer.from('a name of its own')]) {
    const copy = inbounds.hear(routingId).routingId
    t.deepEqual(copy, Buffer.from(routingId))
    t.is(copy.buffer.byteLength, routingId.length)
  }
  const { routingId } = inbounds.hear(id)
  id.fill(0xff)
  t.deepEqual(routingId, automatic(7))
})

test('a failed send on an inbound connection settles only once, with the result that its error maps to', (t) => {
  const inbound = table(10, () => 'full').hear(automatic(1))
  const results: SendResult[] = []
  inbound.done = (result) => results.push(result)
  inbound.onNotSent(new Error('EAGAIN'))
  inbound.onSent()
  t.deepEqual(results, ['full'])
})

test("InboundConnectionTable does not evict an idle member's connection when it is full", (t) => {
  const member = 1 as ConnectionId
  const inbounds = table(16, undefined, (connection) => connection === member)
  t.is(inbounds.hear(automatic(1)).connection, member)
  for (let number = 2; number <= 100; number += 1) inbounds.hear(automatic(number))
  t.is(inbounds.size, 16)
  t.is(inbounds.hear(automatic(1)).connection, member)
})

test('the lookup time of InboundConnectionTable does not grow in proportion to the number of connections', (t) => {
  const msWith = (count: number): number => {
    const inbounds = table(16_384)
    for (let number = 0; number < count; number += 1) inbounds.hear(automatic(number))
    const id = automatic(0)
    // Most laps are too short to be interrupted, so the median also holds on a busy machine.
    const laps = Array.from({ length: 101 }, () => {
      const startedAt = performance.now()
      for (let message = 0; message < 100; message += 1) inbounds.hear(id)
      return performance.now() - startedAt
    })
    return laps.sort((left, right) => left - right)[50] as number
  }
  const [few, many] = [msWith(1), msWith(10_000)]
  t.true(many < 20 * few, `${many} ms against ${few} ms`)
})
