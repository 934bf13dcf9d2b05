/**
 * Many clients around a few members, each member in a process of its own.
 *
 * `node bench/clients.js [MEMBERS CLIENTS]`: the clients spread, call and subscribe. Then one member is
 * killed, and handlers note when each of its clients has called and received again. Default: 8 and 2000.
 * client-cost.js measures what each client costs its member.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { ask, askAll, inLanes, obey, start, startClients } from './hosts.js'
import { libraryOf } from './library.js'
import { wholeNumber } from './options.js'
import { buildsOf } from './sides.js'

/** Two cores carry this load. The clients of the killed member also call at the moment of its end. */
const CALL_EVERY_MS = 20_000
/** Each client subscribes to the topic of its first member. Those of the killed one get a message this often. */
const PUBLISH_EVERY_MS = 1000
/** The clients need some seconds until they rest, and until V8 has compiled their code. */
const SETTLE_MS = 10_000
/** The time in which all processes learn when the member will be killed. */
const NOTICE_MS = 1000
const AIM_MS = 5000

/** What a child process can be told to do. */
function orders({ connect, createNode }) {
  const clients = []
  /** By the name of a client: when a handler first saw a call or message that began after `markedAt`. */
  const seen = {}
  let markedAt = Number.POSITIVE_INFINITY
  let node
  const note = (name, sentAt) => {
    if (sentAt >= markedAt) seen[name] ??= Date.now()
  }
  const call = (client) =>
    client.call('work', { name: client.name, sentAt: Date.now() }, { idempotent: true }).catch(() => {})
  return {
    async serve(options) {
      node = await createNode({ ...options, network: 'bench', bind: '127.0.0.1:0' })
      node.handle('work', ({ name, sentAt }) => note(name, sentAt))
      return node.address
    },
    async meet(count) {
      while (node.peers().filter(({ link }) => link === 'open').length < count) await pause(20)
    },
    publish(names) {
      const publish = (name) => node.publish(`news/${name}`, { sentAt: Date.now() }).catch(() => {})
      setInterval(publish, PUBLISH_EVERY_MS, names[0])
      setTimeout(() => names.slice(1).map(publish), markedAt + AIM_MS - PUBLISH_EVERY_MS - Date.now())
    },
    connect: ({ count, options }) => inLanes(count, async () => clients.push(await connect(options))),
    async work() {
      for (const client of clients) {
        const heard = ({ sentAt }) => note(client.name, sentAt)
        await client.subscribe(`news/${client.node}`, heard, { onGap: () => {} })
        const again = () => void call(client).then(() => setTimeout(again, CALL_EVERY_MS))
        setTimeout(again, Math.random() * CALL_EVERY_MS)
      }
    },
    mark(at) {
      markedAt = at
      const orphans = clients.filter((client) => client.node === 'member-1')
      setTimeout(() => orphans.map(call), at + 10 - Date.now())
    },
    seen: () => seen,
    places: () => clients.map(({ name, node }) => ({ name, node })),
  }
}

function describe(places) {
  const counts = {}
  for (const { node } of places) counts[node] = (counts[node] ?? 0) + 1
  return Object.keys(counts)
    .sort()
    .map((node) => `${node}: ${counts[node]}`)
    .join(', ')
}

/** Prints how long after `since` the handlers saw these clients. Returns whether all were seen in time. */
function report(what, places, lists, since) {
  const timeOf = ({ name }) =>
    Math.min(...lists.map((seen) => seen[name] ?? Number.POSITIVE_INFINITY)) - since
  const times = places.map(timeOf).sort((one, other) => one - other)
  const inTime = times.filter((ms) => ms <= AIM_MS).length
  const spread = `median ${times[Math.floor(times.length / 2)]} ms, worst ${times.at(-1)} ms`
  console.log(`${what} within ${AIM_MS} ms: ${inTime} of ${places.length} (${spread})`)
  return inTime === places.length
}

async function failover(memberCount, total) {
  const members = await start(memberCount, import.meta.url)
  const [first, ...others] = members
  const seeds = [await ask(first, 'serve', { name: 'member-1', seeds: [] })]
  await Promise.all(others.map((one, index) => ask(one, 'serve', { name: `member-${index + 2}`, seeds })))
  await askAll(members, 'meet', memberCount - 1)
  const startedAt = Date.now()
  const hosts = await startClients(total, import.meta.url, { options: { seeds, spread: true } })
  console.log(`${total} clients in ${hosts.length} processes connected in ${Date.now() - startedAt} ms`)
  await askAll(hosts, 'work')
  await pause(SETTLE_MS)
  const places = (await askAll(hosts, 'places')).flat()
  console.log(`Before: ${describe(places)}`)
  // The seed is killed, because its clients have no address but those that they have learned.
  const killedAt = Date.now() + NOTICE_MS
  await askAll([...others, ...hosts], 'mark', killedAt)
  await ask(
    others.at(-1),
    'publish',
    members.map((_, index) => `member-${index + 1}`),
  )
  await pause(killedAt - Date.now())
  first.kill('SIGKILL')
  await pause(2 * AIM_MS)
  const [calls, messages] = [await askAll(others, 'seen'), await askAll(hosts, 'seen')]
  const orphans = places.filter(({ node }) => node === 'member-1')
  const rest = places.filter(({ node }) => node !== 'member-1')
  const names = new Set(orphans.map(({ name }) => name))
  const after = (await askAll(hosts, 'places')).flat().filter(({ name }) => names.has(name))
  console.log(`The clients of member-1 went to: ${describe(after)}`)
  const results = [
    report('Its clients, a new call handled', orphans, calls, killedAt),
    report('Its clients, a new message handled', orphans, messages, killedAt),
    report('The other clients, a new message handled', rest, messages, killedAt),
  ]
  if (results.includes(false)) process.exitCode = 1
}

if (process.send) obey(orders(await libraryOf(buildsOf()[0])))
else {
  const [members = '8', clients = '2000'] = process.argv.slice(2)
  await failover(wholeNumber('MEMBERS', members), wholeNumber('CLIENTS', clients))
  process.exit()
}
