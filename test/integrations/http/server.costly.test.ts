/** Health, metrics and the view of the mesh over HTTP, with real nodes. */

import cluster from 'node:cluster'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { setInterval } from 'node:timers/promises'
import test from 'ava'
import { serveHttp } from '../../../src/integrations/http/server.ts'
import { MeshView } from '../../../src/monitor/mesh-view.ts'
import { longTest } from '../../support/long.ts'
import { errorOf, HANGS_MS, startMesh, startNode, until } from '../../support/mesh.ts'
import { startCutMesh } from './monitor/cut-mesh.ts'

interface Answer {
  readonly status: number
  readonly text: string
}

async function get(url: string, path: string): Promise<Answer> {
  const response = await fetch(`${url}${path}`, { signal: AbortSignal.timeout(HANGS_MS) })
  return { status: response.status, text: await response.text() }
}

interface Mesh {
  readonly members: readonly { name: string; silent: string; handles: string[] }[]
  readonly problems: readonly { from: string; to: string; text: string }[]
  readonly events: readonly { text: string }[]
}

async function meshOf(url: string): Promise<Mesh> {
  return JSON.parse((await get(url, '/mesh.json')).text) as Mesh
}

test.serial('serveHttp in a node:cluster worker logs a warning about sharing the port', async (t) => {
  const warnings: string[] = []
  const log = { debug() {}, info() {}, error() {}, warn: (text: string) => void warnings.push(text) }
  const alpha = await startNode(t, { name: 'alpha', bind: '127.0.0.1:0', log })
  const count = () => warnings.filter((text) => text.includes('node:cluster')).length
  await serveHttp(alpha)
  t.is(count(), 0)
  Object.assign(cluster, { isWorker: true })
  await serveHttp(alpha).finally(() => Object.assign(cluster, { isWorker: false }))
  t.is(count(), 1)
})

test('/livez returns 200, and /readyz?peers=N returns 503 unless the node sees N peers', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const { url } = await serveHttp(alpha)
  t.regex(url, /^http:\/\/127\.0\.0\.1:\d+$/)
  t.deepEqual(await get(url, '/livez'), { status: 200, text: 'ok\n' })
  t.deepEqual(await get(url, '/readyz'), { status: 200, text: 'ok\n' })
  t.deepEqual(await get(url, '/readyz?peers=1'), { status: 200, text: 'ok\n' })
  t.deepEqual(await get(url, '/readyz?peers=2'), { status: 503, text: 'it sees 1 peers, and 2 are wanted\n' })
  t.is((await get(url, '/readyz?peers=many')).status, 400)
  t.is((await get(url, '/other')).status, 404)
  t.is((await fetch(url, { method: 'POST' })).status, 405)
  await bravo.close()
  t.is((await get(url, '/readyz?peers=1')).status, 503)
})

test('/readyz returns 503 until a member handles the verb in the needs option', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', bind: '127.0.0.1:0', needs: ['invoice'] })
  const { url } = await serveHttp(alpha)
  const { status, text } = await get(url, '/readyz')
  t.is(status, 503)
  t.regex(text, /"invoice" is missing: no member handles it/)
  alpha.handle('invoice', () => 1)
  t.is((await get(url, '/readyz')).status, 200)
})

test("/metrics covers calls per verb, peers, the event loop and the Grafana dashboard's series", async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  alpha.handle('greet', () => 'hello')
  alpha.handle('fail', () => Promise.reject(new Error('no')))
  const { url } = await serveHttp(alpha)
  await get(url, '/metrics')
  await bravo.call('greet', 1, { to: 'alpha' })
  await errorOf(t, bravo.call('fail', 1, { to: 'alpha' }))
  await alpha.call('zmqnet.echo', 1, { to: 'bravo' })
  await errorOf(t, alpha.call('nothing', 1, { to: 'bravo' }))
  await alpha.publish('site/a', 1)
  const { text } = await get(url, '/metrics')
  for (const line of [
    'zmqnet_handler_duration_seconds_count{verb="greet",kind="call",outcome="done"} 1',
    'zmqnet_handler_duration_seconds_count{verb="fail",kind="call",outcome="failed"} 1',
    'zmqnet_call_duration_seconds_count{verb="nothing",kind="call",outcome="rejected"} 1',
    'zmqnet_topic_messages_published_total 1',
    'zmqnet_peers{state="alive"} 1',
    'zmqnet_links{state="open"} 1',
  ])
    t.true(text.includes(`${line}\n`), line)
  t.regex(text, /^nodejs_eventloop_lag_seconds /m)
  const dashboard = readFileSync('examples/deploy/grafana-dashboard.json', 'utf8')
  // The metrics of jobs need a store, so test/docs/pages/monitor.long.multicast.test.ts checks them.
  const used = [...dashboard.matchAll(/\b(?:zmqnet|nodejs)_(?!jobs_)\w+/g)].map(([name]) => name)
  t.true(used.length >= 9)
  for (const name of used) t.regex(text, new RegExp(`^${name}[ {]`, 'm'))
})

test('/mesh.json lists the member pairs that cannot reach each other, until the partition heals', async (t) => {
  const { alpha, bravo, cut, heal } = await startCutMesh(t)
  bravo.handle('resize', () => 1)
  const { url } = await serveHttp(alpha)
  const settled = async (wanted: readonly string[], event?: string): Promise<void> => {
    const giveUpAt = performance.now() + HANGS_MS
    for await (const _ of setInterval(100)) {
      const { problems, events } = await meshOf(url)
      const pairs = problems.map(({ from, to }) => `${from} ${to}`).sort()
      const isShown = event === undefined || events.some(({ text }) => text.startsWith(event))
      if (`${pairs}` === `${wanted}` && isShown) return
      if (performance.now() > giveUpAt) throw new Error(`The problems are still ${pairs}`)
    }
  }
  await settled([])
  cut()
  await settled(['alpha charlie', 'bravo charlie'], 'peer charlie is dead: ')
  const { members } = await meshOf(url)
  t.deepEqual(
    members.map(({ name, silent }) => [name, silent !== '']),
    [
      ['alpha', false],
      ['bravo', false],
      ['charlie', true],
    ],
  )
  t.deepEqual(members[1]?.handles, ['resize'])
  heal()
  await settled([])
})

test('/mesh.json collapses consecutive identical events into one line', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  alpha.handle('fail', () => Promise.reject(new Error('no')))
  const { url } = await serveHttp(alpha)
  for (let count = 0; count < 3; count += 1) await errorOf(t, bravo.call('fail', 1, { to: 'alpha' }))
  const texts = (await meshOf(url)).events.map(({ text }) => text)
  t.deepEqual(
    texts.filter((text) => text.includes('fail')),
    ['the handler of "fail" failed on a call from bravo: Error: no'],
  )
})

longTest('1,000 requests for /mesh.json cause fewer than 300 messages to a peer', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const { url } = await serveHttp(alpha)
  const before = bravo.status().counters.received
  for (let wave = 0; wave < 10; wave += 1) {
    const views = await Promise.all(Array.from({ length: 100 }, () => get(url, '/mesh.json')))
    t.true(views.every(({ status }) => status === 200))
  }
  t.true(bravo.status().counters.received - before < 300)
  t.is(await bravo.call('zmqnet.echo', 'still there', { to: 'alpha' }), 'still there')
})

test('MeshView still refreshes its cached snapshot every 10 s under continuous polling', async (t) => {
  const view = new MeshView(await startNode(t, { name: 'alpha', bind: '127.0.0.1:0' }))
  const views = new Set(Array.from({ length: 60_000 }, (_, now) => view.json(now)))
  t.is((await Promise.all(views)).length, 7, 'at 0 s, at 2 s, and then every 10 s')
})

test('1,100 idle connections do not block a new request, and the oldest ones are closed', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', bind: '127.0.0.1:0' })
  const { url } = await serveHttp(alpha)
  const port = Number(new URL(url).port)
  const idle: Socket[] = []
  t.teardown(() => idle.forEach((socket) => void socket.destroy()))
  for (let count = 0; count < 1100; count += 1) {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    idle.push(socket)
    await once(socket, 'connect')
  }
  t.is((await get(url, '/livez')).status, 200)
  await until(() => idle.filter(({ closed }) => closed).length >= 76, 'the oldest connections have ended')
})

test('serveHttp fails with ADDRESS_IN_USE if the port is taken, and the first server keeps running', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', bind: '127.0.0.1:0' })
  const first = await serveHttp(alpha)
  const { code, message } = await errorOf(t, serveHttp(alpha, { port: Number(new URL(first.url).port) }))
  t.is(code, 'ADDRESS_IN_USE')
  t.regex(message, /^Cannot serve HTTP at 127\.0\.0\.1:\d+: the port is in use/)
  t.is((await get(first.url, '/livez')).status, 200)
  await alpha.close()
  await t.throwsAsync(get(first.url, '/livez'))
})
