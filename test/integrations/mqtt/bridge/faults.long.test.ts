/**
 * What a bridge says when its arguments are wrong, and when the broker or the mesh refuses something (Q7).
 */

import { once } from 'node:events'
import { createServer } from 'node:net'
import { Aedes } from 'aedes'
import test from 'ava'
import { bridgeMqtt } from '../../../../src/integrations/mqtt/bridge/bridge.ts'
import { ownerOf, widest } from '../../../../src/integrations/mqtt/bridge/filters.ts'
import { winnerOf } from '../../../../src/integrations/mqtt/bridge/winner.ts'
import { probe } from '../../../support/child.ts'
import {
  errorOf,
  freePorts,
  LogLines,
  peersOf,
  startNode,
  temporaryFolder,
  until,
} from '../../../support/mesh.ts'
import { certificateIn, Mosquitto } from '../../../support/mosquitto.ts'
import { skip } from '../../../support/skip.ts'
import { brokerTest, deviceAt, has, heardBy, lone, reportsOf } from './scene.ts'

test('bridgeMqtt rejects bad arguments with INVALID_ARGUMENT and a remedy, without the password', async (t) => {
  const node = await lone(t)
  const url = `mqtts://user:secret@127.0.0.1:${(await freePorts(1))[0]}`
  const topics = '#'
  for (const [given, options, cure] of [
    ['user:secret@127.0.0.1', { topics }, /like mqtt:\/\/HOST:1883/],
    ['mqtt://user:1/secret@127.0.0.1', { topics }, /percent-encode/],
    [url, undefined, /options must be an object/],
    [url, {}, /"topics" must be a filter/],
    [url, { topics: [] }, /"topics" must be a filter/],
    [url, { topics: '$SYS/#' }, /belong to the broker/],
    [url, { topics: ['#', 'a/#/b'] }, /is not a filter/],
    [url, { topics: 'a+' }, /is not a filter/],
    [url, { topics, password: 5 }, /"password" must be a string/],
    [url, { topics, tls: { ca: 'no-such-file' } }, /"tls.ca" is neither PEM nor/],
    [url.replace('mqtts', 'mqtt'), { topics, tls: {} }, /begins with mqtts:/],
  ]) {
    const { code, message } = await errorOf(t, bridgeMqtt(node, given, options))
    t.is(code, 'INVALID_ARGUMENT')
    t.regex(message, cure)
    t.notRegex(message, /secret/)
  }
})

test('widest() drops only the topic filters that another filter covers', (t) => {
  const wordsOf = (levels, length) =>
    length === 1
      ? levels
      : [
          ...levels,
          ...wordsOf(levels, length - 1).flatMap((rest) => levels.map((level) => `${level}/${rest}`)),
        ]
  const filters = wordsOf(['a', '+'], 2).flatMap((filter) => [filter, `${filter}/#`])
  const topics = wordsOf(['a', 'b', ''], 4)
  const matches = (filter, topic) =>
    new RegExp(`^${filter.replaceAll('+', '[^/]*').replace('/#', '(/.*)?')}$`).test(topic)
  for (const pair of filters.flatMap((one) => filters.map((other) => [one, other])))
    t.deepEqual(
      topics.filter((topic) => ownerOf(widest(pair), topic) !== undefined),
      topics.filter((topic) => pair.some((filter) => matches(filter, topic))),
    )
  t.deepEqual(widest(['a/+', 'a/#', 'a', '+/b']), ['+/b', 'a/#'])
})

test('Q7 winnerOf picks the later write of two retained values that both come from a mesh', (t) => {
  const mesh = { payload: Buffer.from('here'), writtenAt: 100, origin: 'mesh' }
  const winner = (mark, isUnsent = false) =>
    winnerOf(mesh, { payload: Buffer.from('there'), mark }, { isUnsent })
  for (const isOwn of [true, false]) {
    t.is(winner({ isOwn, writtenAt: 99 }), 'mesh')
    t.is(winner({ isOwn, writtenAt: 101 }), 'broker')
  }
  t.is(winner({ isOwn: true, writtenAt: 101 }, true), 'mesh')
  t.is(winnerOf({ ...mesh, origin: 'broker' }, undefined, { isComplete: false }), undefined)
})

test('bridgeMqtt fails with CONFIG if the broker does not support MQTT 5', async (t) => {
  const [aedes, node] = await Promise.all([Aedes.createBroker(), lone(t)])
  const server = createServer(aedes.handle).listen(0, '127.0.0.1')
  t.teardown(() => [aedes.close(), server.close()])
  await once(server, 'listening')
  reportsOf(node)
  const url = `mqtt://127.0.0.1:${server.address().port}`
  const { code, message } = await errorOf(t, bridgeMqtt(node, url, { topics: '#' }))
  t.is(code, 'CONFIG')
  t.regex(message, /does not speak MQTT 5.*use a newer broker/)
})

brokerTest(
  'a bridge reports a wrong password once while it retries, and never logs the password',
  async (t) => {
    const [broker, log] = [await Mosquitto.start(t, { users: { ann: 'right' } }), new LogLines()]
    const node = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']), log })
    const reports = reportsOf(node)
    const url = broker.url.replace('//', '//ann:secret@')
    await bridgeMqtt(node, url, { topics: '#' })
    await until(() => broker.log.split('not authorised').length > 3, 'three attempts')
    t.is(reports.length, 1)
    t.is(log.matching(/refuses the login.*check username and password/).length, 1)
    t.notRegex(JSON.stringify([log.lines, node.members()]), /secret/)
    t.regex(
      (await errorOf(t, bridgeMqtt(node, broker.url, { topics: '#' }))).message,
      /has a bridge with these/,
    )
  },
)

brokerTest('a bridge reports each kind of refused message once, and still forwards the others', async (t) => {
  const acl = ['user ann', 'topic readwrite open/#', 'topic read shut/#']
  const options = { users: { ann: 'p@ss/w' }, acl, lines: ['max_packet_size 2000000'] }
  const [broker, node] = await Promise.all([Mosquitto.start(t, options), lone(t)])
  const reports = reportsOf(node)
  await bridgeMqtt(node, broker.url.replace('//', '//ann:p%40ss%2Fw@'), { topics: '#' })
  const [heard, device] = await Promise.all([
    heardBy(node),
    deviceAt(t, broker, { username: 'ann', password: 'p@ss/w' }),
  ])
  for (const _ of [1, 2]) {
    await node.publish('shut/door', 'open')
    await node.publish('open/\n', 'x')
    await node.publish('open/large', Buffer.alloc(3_000_000))
  }
  await Promise.all([node.publish('open/down', 1), device.say('open/up', '1')])
  await Promise.all([has(device.lines, 'open/down 1'), has(heard, 'open/up 1')])
  for (const cure of [/forbids this topic; allow/, /control characters; rename/, /raise its limits/])
    t.is(reports.filter((text) => cure.test(text)).length, 1, `${cure} in ${reports.join('\n')}`)
  t.is(reports.length, 4)
  // mosquitto ends the connection for a topic with more than 200 levels.
  await node.publish(`open/${'a/'.repeat(300)}`, 'x')
  await node.publish('open/down', 2)
  await has(device.lines, 'open/down 2')
  t.regex(reports.at(-1), /ends the connection each time/)
})

brokerTest("a bridge verifies the broker's certificate, and presents its client certificate", async (t) => {
  if (probe('openssl', ['version']).code !== 0) return skip(t, 'there is no openssl')
  const folder = temporaryFolder(t)
  const [tls, other] = [certificateIn(folder), certificateIn(folder, 'other')]
  const [broker, node] = await Promise.all([
    Mosquitto.start(t, { tls, lines: ['require_certificate true'] }),
    lone(t),
  ])
  const reports = reportsOf(node)
  await Promise.all([
    bridgeMqtt(node, broker.url, { topics: 'a', tls }),
    bridgeMqtt(node, broker.url, { topics: 'b', tls: { ...tls, ca: other.ca } }),
  ])
  t.regex(reports.sort().join('\n'), /^TLS fails \(self.signed certificate.*\); check .*\nconnected$/)
})

brokerTest('a bridge forwards retained values of 4 MiB, and reports a larger one', async (t) => {
  const [broker, node] = await Promise.all([Mosquitto.start(t), lone(t)])
  const [reports, device] = [reportsOf(node), await deviceAt(t, broker)]
  const large = 'x'.repeat(2 ** 22)
  await device.say('too-large', `${large}x`, true)
  await device.say('up', large, true)
  await node.publish('down', Buffer.from(large), { retain: true })
  const heard = await heardBy(node)
  await bridgeMqtt(node, broker.url, { topics: '#' })
  await until(() => heard.includes(`up ${large}`) && device.lines.includes(`down ${large}`), 'both values')
  t.true((await node.retained('up', { as: 'text' })) === large)
  t.is(reports.filter((text) => /"too-large".*publish less at once/.test(text)).length, 1)
})
