/** The packets of the search in the local network, and what strangers may send instead. */

import test from 'ava'
import { decode, encode, type Packet } from 'dns-packet'
import fc from 'fast-check'
import {
  type Announcement,
  encodeAnnouncement,
  encodeAnswer,
  encodeBrowse,
  encodeQuestion,
  isWanted,
  readLanPacket,
} from '../../src/lan/packet.ts'

const ALPHA: Announcement = {
  name: 'alpha.example',
  network: 'home',
  incarnation: 123_456_789,
  hash: 2 ** 48 - 1,
  port: 7001,
  key: '',
}

const INSTANCE = 'alpha-example--home~4540c382fb._zmqnet._tcp.local'

function recordsOf(bytes: Uint8Array): Packet {
  return decode(Buffer.from(bytes))
}

test('readLanPacket decodes an encoded question, and an encoded announcement with or without a key', (t) => {
  for (const announcement of [ALPHA, { ...ALPHA, key: 'Zm9v_-8' }]) {
    const packet = readLanPacket(encodeAnnouncement(announcement, '10.0.0.1'))
    t.deepEqual(packet, { kind: 'announcement', announcement })
  }
  t.deepEqual(readLanPacket(encodeQuestion('my.home')), { kind: 'question', networkLabel: 'my-home' })
})

test('encodeAnnouncement writes the PTR, SRV, TXT and address records that DNS-SD tools need', (t) => {
  const { answers = [], additionals = [] } = recordsOf(encodeAnnouncement(ALPHA, '10.0.0.1'))
  const records = [...answers, ...additionals]
  const find = (name: string, type: string): unknown => {
    const record = records.find((each) => each.name === name && each.type === type)
    return record !== undefined && 'data' in record ? record.data : undefined
  }
  t.is(find('_services._dns-sd._udp.local', 'PTR'), '_zmqnet._tcp.local')
  const instance = String(find('_zmqnet._tcp.local', 'PTR'))
  t.is(instance, INSTANCE)
  const { port, target } = find(instance, 'SRV') as { port: number; target: string }
  t.is(port, 7001)
  t.is(find(target, 'A'), '10.0.0.1')
  t.true((find(instance, 'TXT') as Buffer[]).map(String).includes('network=home'))
  const ipv6 = recordsOf(encodeAnnouncement(ALPHA, 'fe80::1%eth0'))
  t.like(ipv6.additionals?.[2], { type: 'AAAA', data: 'fe80::1' })
})

test('isWanted matches queries for the service, the instance or the host, and honors known answers', (t) => {
  const instance = INSTANCE
  const service = ['_zmqnet._tcp.local']
  t.true(isWanted(ALPHA, service, []))
  t.false(isWanted(ALPHA, service, [instance]))
  t.true(isWanted(ALPHA, [instance], [instance]))
  t.true(isWanted(ALPHA, [`zmqnet-${ALPHA.incarnation.toString(36)}.local`], []))
  t.false(isWanted(ALPHA, ['bravo--home._zmqnet._tcp.local', '_http._tcp.local'], []))
  t.like(readLanPacket(encodeBrowse()), { kind: 'browse', names: service })
})

test('the announcement of a leaving node has a TTL of 0, and readLanPacket ignores it', (t) => {
  const bytes = encodeAnnouncement(ALPHA, '10.0.0.1', true)
  const { additionals = [] } = recordsOf(bytes)
  t.not(additionals.length, 0)
  t.true(additionals.every((record) => 'ttl' in record && record.ttl === 0))
  t.is(readLanPacket(bytes), undefined)
})

test('readLanPacket ignores announcements with invalid fields, and reads at most one node per packet', (t) => {
  const forge = (changes: object): unknown => {
    const bytes = encodeAnnouncement({ ...ALPHA, ...changes }, '10.0.0.1')
    return readLanPacket(bytes)
  }
  for (const changes of [
    { port: 0 },
    { name: 'a b' },
    { name: '' },
    { network: 'a/b' },
    { hash: -1 },
    { hash: Number.NaN },
    { incarnation: 1.5 },
    { key: 'a@b' },
    { key: 'x'.repeat(65) },
  ])
    t.is(forge(changes), undefined, JSON.stringify(changes))
  const many = Array.from({ length: 100 }, (_, index) =>
    recordsOf(encodeAnnouncement({ ...ALPHA, name: `n${index}`, port: index + 1 }, '10.0.0.1')),
  )
  const answers = many.flatMap(({ additionals = [] }) => additionals)
  const endless = encode({ type: 'response', answers: answers.slice(0, 60) })
  t.like(readLanPacket(endless), { kind: 'announcement', announcement: { name: 'n0' } })
  t.is(readLanPacket(encode({ type: 'response', answers })), undefined, 'it is too long')
})

test('readLanPacket does not throw on truncated or corrupt packets', (t) => {
  const whole = encodeAnnouncement({ ...ALPHA, key: 'Zm9v' }, '10.0.0.1')
  for (let length = 0; length < whole.length; length += 1) readLanPacket(whole.subarray(0, length))
  t.is(readLanPacket(whole.subarray(0, 100)), undefined)
  const damage = fc.record({ at: fc.nat(whole.length - 1), byte: fc.nat(255) })
  fc.assert(
    fc.property(fc.array(damage, { minLength: 1, maxLength: 8 }), (damages) => {
      const bytes = Uint8Array.from(whole)
      for (const { at, byte } of damages) bytes[at] = byte
      readLanPacket(bytes)
    }),
    { seed: 1, numRuns: 2000 },
  )
  // A name that points to itself.
  const loop = Buffer.concat([
    Buffer.from('0000840000000001000000005f7a6d716e6574', 'hex'),
    Buffer.from([0xc0, 12]),
  ])
  t.is(readLanPacket(loop), undefined)
  t.pass()
})

test('readLanPacket ignores a packet whose record counts and lengths point beyond its end', (t) => {
  // It claims 131,000 records. The first, an HINFO, ends outside the packet.
  const bytes = Buffer.from(
    '009d8400000000f9ffffff03095f7365727669636573075f646e732d7364045f756470056c6f63616c00' +
      '000d00000003092d2d686f6d65075f7a6d716e457404ce746301000000000000000000000a000070054f',
    'hex',
  )
  t.is(readLanPacket(bytes), undefined)
  const asQuery = bytes.fill(0, 2, 3)
  t.is(readLanPacket(asQuery), undefined)
})

test('readLanPacket skips DNS records of types that discovery does not use', (t) => {
  const { additionals } = recordsOf(encodeAnnouncement(ALPHA, '10.0.0.1'))
  const answers = [{ name: 'a', type: 'NULL', data: Buffer.of(0xff) }]
  const bytes = encode({ type: 'response', answers, additionals })
  // The low byte of the type, after the header and the name.
  for (let type = 0; type < 256; type += 1)
    if (![12, 16, 33].includes(type))
      t.like(readLanPacket(bytes.fill(type, 16, 17)), { announcement: ALPHA }, `type ${type}`)
})

function instanceOf(name: string, network: string): string {
  const { additionals = [] } = recordsOf(encodeAnnouncement({ ...ALPHA, name, network }, '10.0.0.1'))
  return additionals[0]?.name ?? ''
}

test('each pair of node name and network gets a unique DNS-SD instance name that fits one label', (t) => {
  const long = 'x'.repeat(62)
  const words = ['a', 'a-', '-a', 'a--a', 'a.a', 'a-a', 'web.1', 'web-1', `${long}1`, `${long}2`]
  const instances = words.flatMap((name) => words.map((network) => instanceOf(name, network)))
  t.is(new Set(instances).size, words.length ** 2)
  for (const instance of instances) t.regex(instance, /^[^.]{1,63}\._zmqnet\._tcp\.local$/)
  t.is(instanceOf('web-1', 'home'), 'web-1--home._zmqnet._tcp.local')
})

test("a query for a node's host name matches case-insensitively, also in a packet with other questions", (t) => {
  const host = `zmqnet-${ALPHA.incarnation.toString(36)}.local`
  for (const names of [[host], [host.toUpperCase()], ['work._sub._zmqnet._tcp.local', host]]) {
    const packet = readLanPacket(encode({ questions: names.map((name) => ({ name, type: 'A' })) }))
    t.true(packet?.kind === 'browse' && isWanted(ALPHA, packet.names, packet.known), names.join())
  }
  const bytes = encodeAnswer(ALPHA, ['10.0.0.1', 'fe80::1'])
  t.like(recordsOf(bytes).answers?.slice(-2), [
    { name: host, type: 'A', data: '10.0.0.1' },
    { name: host, type: 'AAAA', data: 'fe80::1' },
  ])
  t.deepEqual(readLanPacket(bytes), { kind: 'announcement', announcement: ALPHA })
})
