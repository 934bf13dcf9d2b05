/**
 * What a client costs its member in CPU time, beside what it costs a server of NATS: idle, idle with a
 * subscription, and for each delivery. README.md has the method. It needs Linux.
 *
 *     node bench/client-cost.js [--against DIR] [--without NATS] [--sockets direct] [--clients 1000]
 *                               [--idle-ms 40000] [--laps 7]
 */

import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { cpuUsOf } from './cpu.js'
import { ask, askAll, inLanes, obey, start, startClients } from './hosts.js'
import { shuffled } from './laps.js'
import { libraryOf } from './library.js'
import { wholeNumber } from './options.js'
import { buildsOf, chooseOthers } from './sides.js'
import { median, Results, round } from './table.js'
import { freeAddress } from './team.js'

const TOPIC = 'news'
const BODY = { price: 12.5, symbol: 'ABCD', text: 'x'.repeat(32) }
/** The rest before an idle window, as a part of that window. In it, clients go to sleep and V8 compiles. */
const REST_PART = 0.25
/** A lap has `bursts` of `count` publications. Each burst waits until all clients have the one before. */
const DELIVERIES = [
  { title: 'a delivery, one at a time', bursts: 5, count: 1, everyMs: 0 },
  { title: 'a delivery, 100 publications a second', bursts: 1, count: 50, everyMs: 10 },
]
const WARM_UP_LAPS = 2
/** No lap but the first begins later, so that a whole run stays within three minutes. */
const LAST_LAP_S = 150

/** What the orders need of each system. `serve` gives the address for the clients. */
async function zmqnet(side) {
  const { connect, createNode } = await libraryOf(side)
  let node
  const onGap = ({ reason }) => fail(`a gap: ${reason}`)
  return {
    async serve() {
      node = await createNode({ name: 'member', network: 'bench', bind: '127.0.0.1:0', seeds: [] })
      return node.address
    },
    publish: (body) => node.publish(TOPIC, body),
    connect: ({ address, timeout }) => connect({ network: 'bench', seeds: [address], timeout }),
    subscribe: (client, take) => client.subscribe(TOPIC, take, { onGap }),
  }
}

async function nats() {
  const { open } = await import('./sides/nats.js')
  let publisher
  return {
    async serve(address) {
      publisher = await open({ client: address })
      return address
    },
    publish: (body) => publisher.publish(TOPIC, JSON.stringify(body)),
    connect: ({ address }) => open({ client: address }),
    subscribe(client, take) {
      client.subscribe(TOPIC, { callback: (_, message) => take(message.json()) })
      return client.flush()
    },
  }
}

/** Ends the process, because both systems would catch what a handler throws. */
function fail(what) {
  console.error(`A client got ${what}`)
  process.exit(1)
}

function orders(system) {
  const clients = []
  let published = 0
  let delivered = 0
  let onDelivery = () => {}
  const taker = () => {
    let last = 0
    return ({ number }) => {
      if (number !== last + 1) fail(`message ${number} after message ${last}`)
      last = number
      delivered += 1
      onDelivery()
    }
  }
  return {
    serve: system.serve,
    connect: ({ count, options }) => inLanes(count, async () => clients.push(await system.connect(options))),
    subscribe: () => inLanes(clients.length, (index) => system.subscribe(clients[index], taker())),
    async publish({ count, everyMs }) {
      const startedAt = performance.now()
      for (let index = 0; index < count; index += 1) {
        const leftMs = startedAt + index * everyMs - performance.now()
        if (leftMs > 0) await pause(leftMs)
        published += 1
        await system.publish({ ...BODY, number: published })
      }
      return published
    },
    /** Resolves when each client has had the messages up to this number. */
    receive: (number) =>
      new Promise((resolve) => {
        onDelivery = () => delivered === number * clients.length && resolve()
        onDelivery()
      }),
  }
}

/** `server` is the process whose CPU time counts. A member is its own publisher. */
async function startTeam(side, total) {
  const [publisher] = await start(1, import.meta.url, side)
  const given = side.file === 'nats' ? await freeAddress() : undefined
  const server = given ? (await import('./sides/nats.js')).startBroker({ client: given }) : publisher
  const address = await ask(publisher, 'serve', given)
  const hosts = await startClients(total, import.meta.url, { side, options: { address } })
  return { side, server, publisher, hosts }
}

async function cpuUsDuring({ side, server }, work) {
  const before = cpuUsOf(server.pid)
  await work()
  const us = cpuUsOf(server.pid) - before
  if (Number.isNaN(us)) throw new Error(`The server of ${side.name} has ended`)
  return us
}

async function deliver({ publisher, hosts }, { bursts, count, everyMs }) {
  for (let left = bursts; left > 0; left -= 1)
    await askAll(hosts, 'receive', await ask(publisher, 'publish', { count, everyMs }))
}

async function measure(sides, { total, idleMs, laps }) {
  const results = new Results(sides)
  const teams = await Promise.all(sides.map((side) => startTeam(side, total)))
  const idle = async (title) => {
    console.error(title)
    await pause(REST_PART * idleMs)
    const add = async (team) => {
      const us = await cpuUsDuring(team, () => pause(idleMs))
      results.add(title, team.side, us / total / (idleMs / 1000), { unit: 'µs/s', lessIsBetter: true })
    }
    await Promise.all(teams.map(add))
  }
  await idle('an idle client')
  await Promise.all(teams.map(({ hosts }) => askAll(hosts, 'subscribe')))
  await idle('an idle client with a subscription')
  console.error('deliveries')
  for (let lap = -WARM_UP_LAPS; lap < laps && (lap <= 0 || process.uptime() < LAST_LAP_S); lap += 1) {
    for (const row of DELIVERIES) {
      for (const team of shuffled(teams)) {
        const us = (await cpuUsDuring(team, () => deliver(team, row))) / (row.bursts * row.count * total)
        if (lap >= 0) results.add(row.title, team.side, us, { unit: 'µs', lessIsBetter: true })
      }
    }
  }
  return results
}

async function main() {
  const text = (value) => ({ type: 'string', default: value })
  const sizes = { clients: text('1000'), 'idle-ms': text('40000'), laps: text('7') }
  const { values } = parseArgs({
    options: { against: text(), without: text(), sockets: text('direct'), ...sizes },
  })
  const { against, without, sockets } = values
  const [total, idleMs, laps] = Object.keys(sizes).map((name) => wholeNumber(`--${name}`, values[name]))
  if (!['direct', 'libzmq'].includes(sockets))
    throw new Error(`--sockets is direct or libzmq, not "${sockets}"`)
  if (![undefined, 'NATS'].includes(without)) throw new Error(`--without takes only NATS, not "${without}"`)
  if (process.platform !== 'linux') throw new Error('Only Linux shows the CPU time of another process')
  const others = without ? [] : chooseOthers(console.error).filter(({ name }) => name === 'NATS')
  const sides = [...buildsOf(against).map((side) => ({ ...side, sockets })), ...others]
  const results = await measure(sides, { total, idleMs, laps })
  console.log(
    `CPU time at the member or server, with ${total} clients and ${sockets} sockets\n\n${results}\n`,
  )
  for (const { title, unit, laps: bySide } of results.toJSON().figures) {
    const medians = Object.entries(bySide).map(([name, all]) => `${name} ${round(median(all))} ${unit}`)
    console.log(`${title}: ${medians.join(', ')}`)
  }
  console.log(`Every delivery arrived, in order. The run took ${Math.round(process.uptime())} s.`)
}

if (process.send) {
  const side = JSON.parse(process.argv[2])
  obey(orders(await (side.file === 'nats' ? nats() : zmqnet(side))))
} else {
  // The exit ends the server of NATS. The children end when they lose their parent.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  await main()
  process.exit()
}
