/**
 * The etcd engine while members of etcd are killed, frozen and cut off.
 */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import test from 'ava'
import { followed } from '../../features/store/engine-suite.ts'
import { EtcdCluster, hasEtcd } from '../../support/etcd.ts'
import { quiet } from '../../support/mesh.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { engineFor, etcdTest, get, MS, put, timesWritten } from './scene.ts'

let cluster: EtcdCluster

test.before(async () => {
  if (hasEtcd) cluster = await EtcdCluster.open()
})
test.after.always(() => cluster?.close())

const portOf = (member) => Number(member.host.split(':')[1])
const proxyTo = (t, member) => TcpProxy.start(t, portOf(member))
const hostOf = (proxy) => `127.0.0.1:${proxy.port}`

/** An engine that uses this member, and can reach the others. */
async function engineAt(t, member, prefix) {
  const others = await Promise.all(
    cluster.members.filter((each) => each !== member).map((each) => proxyTo(t, each)),
  )
  for (const proxy of others) proxy.cut()
  const engine = engineFor(t, { hosts: [member.host, ...others.map(hostOf)], prefix })
  await get(engine, 'a')
  for (const proxy of others) proxy.mend()
  return engine
}

/** A proxy that can lose the answers of a member while requests still arrive. */
async function oneWayRelay(t, member) {
  const pairs = []
  const server = createServer((near) => {
    const far = connect(portOf(member), '127.0.0.1')
    pairs.push([near, far].map((socket) => socket.on('error', () => {})))
    near.pipe(far).pipe(near)
  })
  const end = () => {
    server.close()
    for (const socket of pairs.flat()) socket.destroy()
  }
  t.teardown(end)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: server.address().port, end, dropAnswers: () => pairs.map(([near, far]) => far.unpipe(near)) }
}

/** Writes until five commits are confirmed. Gives the outcome of each key. */
async function writeOn(engine, outcomes) {
  for (let confirmed = 0; confirmed < 5; ) {
    const key = `key${outcomes.size}`
    outcomes.set(key, await put(engine, key).catch((error) => error))
    if (outcomes.get(key).ok) confirmed += 1
  }
}

for (const fault of ['kill', 'freeze', 'cutOff'])
  etcdTest(
    `commit(), read() and follow() fail over to another etcd member after ${fault}() of the leader`,
    async (t) => {
      const leader = await cluster.heal()
      const prefix = `${fault}/`
      const [writer, reader, watcher] = await Promise.all([1, 2, 3].map(() => engineAt(t, leader, prefix)))
      const stop = new AbortController()
      const follower = watcher.follow(0, stop.signal)
      const outcomes = new Map([['first', await put(writer, 'first')]])
      const seen = [...(await follower.next()).value]
      await get(reader, 'first')
      await leader[fault]()
      await Promise.all([writeOn(writer, outcomes), get(reader, 'first')])
      const page = await reader.read({ from: '', prefix: '', limit: 100 }, MS)
      while (seen.at(-1).revision < page.revision) seen.push(...(await follower.next()).value)
      stop.abort()
      t.true((await follower.next()).done)
      const stored = page.entries.map(({ key, revision }) => [key, revision]).sort((a, b) => a[1] - b[1])
      t.deepEqual(
        seen.map(({ revision, writes }) => [writes[0].key, revision]),
        stored,
      )
      t.is(await timesWritten(cluster, `${prefix}head`), stored.length)
      for (const [key, result] of outcomes)
        if (result.ok) t.is(new Map(stored).get(key), result.revision)
        else t.like(result, { code: 'STORE_UNAVAILABLE', outcome: 'unknown' })
    },
  )

etcdTest(
  'a commit whose response is lost fails with the outcome "unknown", and is not retried',
  async (t) => {
    const leader = await cluster.heal()
    const relay = await oneWayRelay(t, leader)
    const spare = await proxyTo(t, leader)
    spare.cut()
    const engine = engineFor(t, { hosts: [hostOf(relay), hostOf(spare)], prefix: 'lost/' })
    await get(engine, 'a')
    relay.dropAnswers()
    const failure = t.throwsAsync(put(engine, 'a'))
    await followed(engineFor(t, { hosts: cluster.hosts, prefix: 'lost/' }), 0, 1)
    spare.mend()
    relay.end()
    t.like(await failure, { code: 'STORE_UNAVAILABLE', outcome: 'unknown', safeToRetry: false })
    await put(engine, 'b')
    t.is(await timesWritten(cluster, 'lost/data/a'), 1)
  },
)

etcdTest(
  'a commit with a long deadline waits for a stalled etcd member, even if another one responds',
  async (t) => {
    const proxy = await proxyTo(t, await cluster.heal())
    const engine = await engineAt(t, { host: hostOf(proxy) }, 'busy/')
    proxy.stall()
    const [committed] = await Promise.all([put(engine, 'a'), quiet(2200).then(() => proxy.resume())])
    t.true(committed.ok)
  },
)

etcdTest(
  'commit() skips refusing and unresponsive hosts, and fails as "not-sent" if there are no others',
  async (t) => {
    const [refusing, silent] = [await TcpProxy.open(0), await proxyTo(t, cluster.members[0])]
    await refusing.close()
    silent.stall()
    const bad = [refusing, silent].map(hostOf)
    t.true((await put(engineFor(t, { hosts: [...bad, ...cluster.hosts] }), 'a')).ok)
    const error = await t.throwsAsync(put(engineFor(t, { hosts: bad }), 'a', { ms: 700 }))
    t.like(error, { code: 'STORE_UNAVAILABLE', outcome: 'not-sent' })
    t.regex(error.message, new RegExp(`${bad[1]} does not answer; check the hosts`))
  },
)

etcdTest('hosts from two different etcd clusters cause STORE_FAILED once both have responded', async (t) => {
  const other = await EtcdCluster.start(t, { size: 1, electionMs: 100 })
  const engine = engineFor(t, { hosts: [cluster.hosts[0], ...other.hosts] })
  const readOn = async () => {
    // Only after a second without work are all hosts asked again.
    for (const deadline = Date.now() + MS; Date.now() < deadline; await quiet(1100)) await get(engine, 'a')
  }
  const expected = { code: 'STORE_FAILED', message: /are in two etcd clusters; name only/ }
  await t.throwsAsync(readOn, expected)
  t.is((await t.throwsAsync(put(engine, 'a'), expected)).outcome, 'rejected')
})

etcdTest(
  'without a quorum, reads, commits and follow() fail with STORE_UNAVAILABLE, and commits recover',
  async (t) => {
    const leader = await cluster.heal()
    const engine = engineFor(t, { hosts: cluster.hosts, prefix: 'quorum/' })
    await put(engine, 'a')
    const follower = engine.follow(0, new AbortController().signal)
    await follower.next()
    await Promise.all(cluster.members.filter((each) => each !== leader).map((each) => each.kill()))
    const expected = { code: 'STORE_UNAVAILABLE', message: /no quorum.*most members of etcd/ }
    await t.throwsAsync(follower.next(), expected)
    const failures = [get(engine, 'a', 300), put(engine, 'b', { ms: 300 })]
    for (const error of await Promise.all(failures.map((each) => t.throwsAsync(each, expected))))
      t.is(error.outcome, 'not-sent')
    const waiting = put(engine, 'c')
    await cluster.heal()
    t.true((await waiting).ok)
    t.is(await timesWritten(cluster, 'quorum/data/b'), 0)
  },
)
