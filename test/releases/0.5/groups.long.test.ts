/** Groups with parties of release 0.5 and of today. The first version in a title leads at first. */

import { isDeepStrictEqual } from 'node:util'
import { connectAsync } from 'mqtt'
import { HANGS_MS, until, within } from '../../support/mesh.ts'
import { mqttOf, today } from '../../support/release.ts'
import { all, BODY, bothWays, PARTS } from '../shared/mesh.ts'
import { FILTER, Scene } from './group-scene.ts'
import { RELEASE } from './release.ts'

const CONFIRMED = { until: 'all' }

function both(title, check) {
  bothWays(RELEASE)(title, async (t, { versions }) => check(t, await Scene.create(t, versions), ...versions))
}

both(
  'group workers on nodes and clients use their full concurrency, in order per topic',
  async (t, scene, own, other) => {
    const options = { concurrency: 2 }
    const nodes = [await scene.member(own, 'leader', options), await scene.member(other, 'follower', options)]
    const parties = [...nodes]
    for (const node of nodes)
      for (const version of [own, other])
        parties.push(await scene.join(await scene.client(version, node), options))
    await scene.ledBy(nodes[0], { workers: 6 })
    scene.hold(...parties)
    await scene.publish(60, { keys: 5 })
    await scene.ledBy(nodes[0], { running: 5, waiting: 55 })
    await scene.publish(240, { keys: 15 })
    await scene.ledBy(nodes[0], { running: 12, waiting: 288 })
    await until(() => scene.runs.length >= 12, 'all slots')
    for (const party of parties) t.is(scene.runsAt(party).length, 2)
    await scene.assertEachOnce()
  },
)

both(
  'a group with prefetch handles each message once, even across a leader change',
  async (_, scene, own, other) => {
    const optionsOf = (version) => (version === today ? { prefetch: 64 } : {})
    const leader = await scene.member(own, 'leader', optionsOf(own))
    const heir = await scene.member(other, 'heir', optionsOf(other))
    for (const node of [leader, heir]) await scene.join(await scene.client(today, node), optionsOf(today))
    await scene.ledBy(leader, { workers: 4 })
    await scene.publish(400, { keys: 101 })
    await Promise.all([scene.close(leader), scene.publish(200, { keys: 101 })])
    await scene.assertEachOnce()
  },
)

both("a worker's orderBy header takes effect when a keeper leads the group", async (_, scene, own, other) => {
  const keeper = await scene.keeper(own, 'keeper')
  await scene.ledBy(keeper)
  const options = { concurrency: 4, orderBy: { header: 'customer' } }
  scene.hold(await scene.member(other, 'first', options), await scene.member(own, 'second', options))
  await scene.publish(90, { keys: 9, headersOf: (id) => ({ customer: `größer ${id % 3}` }) })
  await scene.ledBy(keeper, { workers: 2, running: 3, waiting: 87 })
  await scene.assertEachOnce()
})

both('keepFor({ group }) keeps the backlog while the group has no worker', async (_, scene, own, other) => {
  const member = await scene.member(own, 'member')
  const keeper = await scene.node(today, 'keeper')
  keeper.keepFor({ group: 'mail' })
  await scene.ledBy(member, { keepers: 1 })
  await scene.close(member)
  await scene.publish(10)
  await scene.ledBy(keeper, { workers: 0, waiting: 10 })
  await scene.member(other, 'successor')
  await scene.assertEachOnce()
})

both(
  'group workers on a node and on a client get the gaps "expired" and "failed"',
  async (t, scene, own, other) => {
    const keeper = await scene.keeper(own, 'keeper')
    await scene.ledBy(keeper)
    const fail = () => Promise.reject(new Error('no stock'))
    for (const party of [await scene.node(other, 'member'), await scene.client(other, keeper)]) {
      const [gaps, shop] = [[], scene.shops[0]]
      await keeper.publish('orders/old', 1, { expiry: 1 })
      await shop.publish('orders/1', BODY, { ...CONFIRMED, headers: { tenant: 'a' } })
      const member = await party.subscribe(FILTER, fail, { group: 'mail', onGap: (gap) => gaps.push(gap) })
      await until(() => gaps.length === 2, 'both gaps')
      // The messages of two publishers have no order.
      gaps.sort((one, next) => one.reason.localeCompare(next.reason))
      t.like(gaps, [
        { group: 'mail', reason: 'expired', topic: 'orders/old', from: 'keeper' },
        {
          reason: 'failed',
          from: shop.name,
          value: BODY,
          headers: { tenant: 'a' },
          error: { message: 'no stock' },
        },
      ])
      await member.close()
      await scene.ledBy(keeper, { workers: 0, running: 0, waiting: 0 })
    }
    await scene.ledBy(keeper, { failed: 2 })
  },
)

both(
  'a closing keeper hands a 3 MB backlog to another keeper, and an iterator reads it all',
  async (t, scene, own, other) => {
    const first = await scene.keeper(own, 'first')
    await scene.ledBy(first)
    const values = [BODY, ...PARTS]
    for (const value of values)
      await scene.shops[1].publish('orders/1', value, { ...CONFIRMED, headers: { a: 'b' } })
    const heir = await scene.keeper(other, 'heir')
    await scene.ledBy(first, { keepers: 2 })
    await scene.close(first)
    await scene.ledBy(heir, { waiting: values.length })
    const loop = await (await scene.node(own, 'reader')).subscribe(FILTER, { group: 'mail' })
    const messages = await within(HANGS_MS, all(loop, values.length), 'the backlog')
    t.deepEqual(
      messages.map(({ value, topic, from, seq, headers }, index) => [
        isDeepStrictEqual(value, values[index]),
        topic,
        from,
        seq,
        headers.a,
      ]),
      values.map((_, index) => [true, 'orders/1', 'shop-1', index + 1, 'b']),
    )
    await scene.ledBy(heir, { running: 0, waiting: 0 })
  },
)

both(
  'a closing group leader finishes its handler, and hands its backlog to a new worker',
  async (_, scene, own, other) => {
    const leader = await scene.member(own, 'leader')
    await scene.ledBy(leader)
    await scene.blockAt(leader)
    await scene.publish(200)
    // The heir has seen none of the messages, so it needs the leader's copy.
    await scene.member(other, 'heir')
    await scene.ledBy(leader, { workers: 2, running: 1, waiting: 200 })
    const closed = scene.close(leader)
    await scene.publish(20)
    scene.release()
    await closed
    await scene.assertEachOnce()
  },
)

both(
  'when all three replicas close, a fourth worker takes the backlog and repeats nothing',
  async (_, scene, own, other) => {
    const holders = []
    for (const name of ['first', 'second', 'third']) holders.push(await scene.member(own, name))
    const heir = await scene.member(other, 'heir')
    await scene.ledBy(holders[0], { workers: 4 })
    await scene.blockAt(heir)
    await scene.publish(200)
    await Promise.all(holders.map((holder) => scene.close(holder)))
    await scene.ledBy(heir, { workers: 1, running: 1, waiting: 200 })
    await scene.assertEachOnce()
  },
)

both(
  "a group message running at a client is not redelivered when the client's node closes",
  async (_, scene, own, other) => {
    const [leader, heir] = [await scene.member(own, 'leader'), await scene.member(other, 'heir')]
    const client = await scene.join(await scene.client(other, leader))
    await scene.ledBy(leader, { workers: 3 })
    await scene.blockAt(client)
    await scene.publish(50)
    await scene.close(leader)
    await scene.ledBy(heir, { workers: 2, running: 1, waiting: 50 })
    await scene.assertEachOnce()
  },
)

both(
  'after a group leader crashes, its successor dispatches its running message and backlog',
  async (_, scene, own, other) => {
    const leader = await scene.doomed(own, 'leader')
    const heir = await scene.keeper(other, 'heir')
    await scene.ledBy(leader, { keepers: 1 })
    // The leader's member starts when the heir has its copy. No message ends, because that one might run again.
    await scene.publish(100)
    await leader.running.until((out) => out.includes('runs '), 'message')
    await scene.join(heir)
    await scene.member(own, 'third')
    await scene.ledBy(leader, { workers: 3, running: 1, waiting: 99 })
    await leader.running.end()
    await scene.ledBy(heir, { workers: 2 })
    await scene.assertEachOnce()
  },
)

both(
  'a crashed worker\'s message is flagged "repeated" only if the leader is current',
  async (t, scene, own, other) => {
    const keeper = await scene.keeper(own, 'keeper')
    await scene.ledBy(keeper)
    const doomed = await scene.doomed(other, 'doomed', keeper)
    await scene.publish(1)
    await doomed.running.until((out) => out.includes('runs '), 'message')
    await scene.member(today, 'today')
    await doomed.running.end()
    await scene.assertEachOnce()
    t.is(scene.runs[0].repeated, own === today)
  },
)

both(
  'a client gets the gap "group-lost" when the group\'s only replica crashes',
  async (t, scene, own, other) => {
    const leader = await scene.doomed(own, 'leader')
    await scene.join(await scene.client(other, leader))
    await scene.ledBy(leader, { workers: 2 })
    await leader.running.end()
    await until(() => scene.gaps.length > 0, 'the gap')
    t.like(scene.gaps, [{ group: 'mail', reason: 'group-lost' }])
  },
)

both('an MQTT shared subscription receives the backlog of a group', async (t, scene, own, other) => {
  const keeper = await scene.keeper(own, 'keeper')
  await scene.ledBy(keeper)
  await scene.publish(20)
  const { urls } = await mqttOf(other).serveMqtt(await scene.node(other, 'hub'), {
    port: 0,
    groups: ['mail'],
  })
  const device = await connectAsync(urls[0], { reconnectPeriod: 0 })
  t.teardown(() => device.end(true))
  const heard = []
  device.on('message', (_, payload) => heard.push(Number(payload)))
  await device.subscribeAsync(`$share/mail/${FILTER}`, { qos: 1 })
  await scene.ledBy(keeper, { running: 0, waiting: 0 })
  t.deepEqual(
    heard.sort((one, next) => one - next),
    [...Array(20).keys()],
  )
})

both(
  'a group handles each message once while its five workers change version one by one',
  async (_, scene, own, other) => {
    const options = { concurrency: 3 }
    const members = []
    for (const name of ['first', 'second', 'third']) members.push(await scene.member(own, name, options))
    const clientOf = async (version, node) => await scene.join(await scene.client(version, node), options)
    const clients = [await clientOf(own, members[0]), await clientOf(own, members[2])]
    await scene.ledBy(members[0], { workers: 5 })
    let isOver = false
    const replaceAll = async () => {
      let node = members[0]
      // Each member leads when it closes.
      for (const old of [members[0], clients[0], members[1], members[2], clients[1]]) {
        await until(() => scene.runsAt(old).length > 0, 'an event before the restart')
        await scene.close(old)
        if (members.includes(old)) node = await scene.member(other, old.name, options)
        const fresh = members.includes(old) ? node : await clientOf(other, node)
        await until(() => scene.runsAt(fresh).length > 0, 'an event after the restart')
      }
    }
    const replaced = replaceAll().finally(() => {
      isOver = true
    })
    const publishing = async () => {
      while (!isOver) await scene.burst(40)
    }
    await Promise.all([replaced, publishing()])
    await scene.assertEachOnce()
  },
)
