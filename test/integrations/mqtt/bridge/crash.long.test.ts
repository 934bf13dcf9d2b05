/**
 * The process that runs a bridge is killed or frozen, and the package that a bridge needs is missing (Q7).
 */

import test from 'ava'
import { bridgeMqtt } from '../../../../src/integrations/mqtt/server.ts'
import { startProgram } from '../../../support/child.ts'
import { freePorts, HANGS_MS, peersOf, startNode, until } from '../../../support/mesh.ts'
import { Mosquitto } from '../../../support/mosquitto.ts'
import { brokerTest, count, deviceAt, has, heardBy, reportsOf } from './scene.ts'

const PROGRAM = `
  const { createNode } = await import('zmqnet')
  const { bridgeMqtt } = await import('zmqnet/mqtt')
  const [name, peers, url] = JSON.parse(process.argv[1])
  const node = await createNode({ name, peers })
  node.on('mqtt:bridge', ({ text }) => console.log(text))
  await node.ready(60_000)
  await bridgeMqtt(node, url, { topics: '#' }).then(
    () => console.log('begun'),
    (error) => (console.log(error.message), node.close()),
  )`

function bridgeProcess(t, words, prelude = '') {
  const argv = ['--input-type=module', '-e', prelude + PROGRAM, JSON.stringify(words)]
  return startProgram(t, process.execPath, argv, { cwd: '.', deadlineMs: HANGS_MS })
}

brokerTest(
  "Q7 messages published after the bridge's node is killed are forwarded by the standby node",
  async (t) => {
    const [broker, peers] = await Promise.all([Mosquitto.start(t), peersOf(['alpha', 'bravo', 'user'])])
    const copies = ['alpha', 'bravo'].map((name) => bridgeProcess(t, [name, peers, broker.url]))
    const user = await startNode(t, { name: 'user', peers })
    await until(() => copies.every(({ output }) => output.includes('begun')), 'both have the bridge')
    const runners = () => user.members().filter(({ announced }) => Object.values(announced.tasks ?? {})[0])
    await until(() => runners().length === 1, 'one runs it')
    const [heard, device] = await Promise.all([heardBy(user), deviceAt(t, broker)])
    const runner = copies[runners()[0].name === 'alpha' ? 0 : 1]
    await runner.end()
    for (const text of ['first', 'last'])
      await Promise.all([user.publish('down', text), device.say('up', text)])
    await Promise.all([has(heard, 'up last'), has(device.lines, 'down last')])
    t.deepEqual([count(heard, 'up first'), count(device.lines, 'down first')], [1, 1])
  },
)

brokerTest(
  "Q7 after the bridge's node crashes, a new bridge forwards earlier messages before the failover",
  async (t) => {
    const [broker, peers] = await Promise.all([Mosquitto.start(t), peersOf(['alpha', 'bravo', 'user'])])
    const copies = ['alpha', 'bravo'].map((name) => bridgeProcess(t, [name, peers, broker.url]))
    const user = await startNode(t, { name: 'user', peers })
    reportsOf(user)
    await until(() => copies.every(({ output }) => output.includes('begun')), 'both have the bridge')
    const runners = () =>
      user
        .members()
        .filter(({ state, announced }) => state !== 'dead' && Object.values(announced.tasks ?? {})[0])
    await until(() => runners().length === 1, 'one runs it')
    const device = await deviceAt(t, broker)
    await copies[runners()[0].name === 'alpha' ? 0 : 1].end()
    await until(() => runners().length === 0, 'it is dead')
    await user.publish('down', 'first', { until: 1 })
    const bridge = bridgeMqtt(user, broker.url, { topics: '#' })
    await has(device.lines, 'down first')
    t.is(runners().length, 0)
    await bridge
    await user.publish('down', 'last')
    await has(device.lines, 'down last')
    t.is(count(device.lines, 'down first'), 1)
  },
)

brokerTest(
  'Q7 a bridge that resumes after SIGSTOP does not repeat messages that its successor forwarded',
  async (t) => {
    const [broker, peers] = await Promise.all([Mosquitto.start(t), peersOf(['alpha', 'bravo', 'user'])])
    const copies = ['alpha', 'bravo'].map((name) => bridgeProcess(t, [name, peers, broker.url]))
    const user = await startNode(t, { name: 'user', peers })
    await until(() => copies.every(({ output }) => output.includes('begun')), 'both have the bridge')
    const runners = () => user.members().filter(({ announced }) => Object.values(announced.tasks ?? {})[0])
    await until(() => runners().length === 1, 'one runs it')
    const [heard, device] = await Promise.all([heardBy(user), deviceAt(t, broker)])
    const [{ name }] = runners()
    const runner = copies[name === 'alpha' ? 0 : 1]
    const both = async (text) => {
      await Promise.all([user.publish('down', text), device.say('up', text)])
      await Promise.all([has(heard, `up ${text}`), has(device.lines, `down ${text}`)])
    }
    const connections = () => runner.output.split('\n').filter((line) => line === 'connected').length
    await until(() => connections() > 0, 'it is connected')
    const before = connections()
    runner.kill('SIGSTOP')
    await both('frozen')
    runner.kill('SIGCONT')
    const hasGivenUp = () => runners().length === 1 && runners()[0].name !== name
    t.teardown(() => t.passed || t.log(name, runners(), broker.log, ...copies.map(({ output }) => output)))
    await until(() => connections() > before || hasGivenUp(), 'it runs the bridge again, or has given it up')
    await both('last')
    t.deepEqual([count(heard, 'up frozen'), count(device.lines, 'down frozen')], [1, 1])
  },
)

test('without the package mqtt, bridgeMqtt fails and names the npm install command', async (t) => {
  // The bundle loads its optional packages with require.
  const prelude = `
    const { Module } = await import('node:module')
    const load = Module._load
    Module._load = (name, ...rest) => load(name === 'mqtt' ? 'not-installed' : name, ...rest)`
  const [peers, [port]] = await Promise.all([peersOf(['alpha']), freePorts(1)])
  const copy = bridgeProcess(t, ['alpha', peers, `mqtt://127.0.0.1:${port}`], prelude)
  await copy.ended()
  t.regex(copy.output, /the package mqtt cannot be loaded .*; run npm install mqtt\n$/)
})
