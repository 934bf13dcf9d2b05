/**
 * One process of the crowd, started by run.ts: a member, a host of many clients, or the publisher. It uses
 * the bundle, as users do. An error that is not caught here ends the process, and so fails the run.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, type ConnectOptions, connect, createNode, type Node, type NodeOptions } from 'zmqnet'
import { type Entry, faultsOf } from './check.ts'

const TOPIC = 'news'
/** How many clients of one process connect or subscribe at the same time. */
const AT_A_TIME = 10
const POLL_MS = 20

const subscribers: { readonly client: Client; readonly entries: Entry[]; newest: number }[] = []
const failures: string[] = []
let node: Node
/** What `stop` waits for. */
let loops: Promise<void>[] = []
let isStopped = false
let calls = 0
let published = 0

async function inLanes<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  const rest = items.values()
  const lane = async (): Promise<void> => {
    for (const item of rest) await work(item)
  }
  await Promise.all(Array.from({ length: AT_A_TIME }, lane))
}

async function until(isDone: () => boolean, patienceMs = Number.POSITIVE_INFINITY): Promise<void> {
  const endsAt = performance.now() + patienceMs
  while (!isDone() && performance.now() < endsAt) await sleep(POLL_MS)
}

/** Starts `work` every `everyMs` on average, but never twice at a time. */
async function repeat(what: string, everyMs: number, work: () => Promise<unknown>): Promise<void> {
  await sleep(Math.random() * everyMs)
  while (!isStopped) {
    const failed = ({ code, message }) => failures.push(`${what} failed: ${code ?? message}`)
    await Promise.all([work().catch(failed), sleep(everyMs)])
  }
}

function usage() {
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
  return { cpuMs: (userCPUTime + systemCPUTime) / 1000, peakKib: maxRSS }
}

/** The limit of each wait is that of its order, in run.ts. */
const orders = {
  usage,
  async serve(options: NodeOptions): Promise<string> {
    node = await createNode(options)
    node.handle('double', (number: number) => 2 * number)
    return node.address
  },
  meet: (count: number) => until(() => node.peers().filter(({ link }) => link === 'open').length >= count),
  async publish(total: number): Promise<void> {
    for (let number = 1; number <= total; number += 1) await node.publish(TOPIC, number)
  },
  async close() {
    await node.close()
    return usage()
  },
  connect: (count: number, options: ConnectOptions) =>
    inLanes(Array.from({ length: count }), async () => {
      subscribers.push({ client: await connect(options), entries: [], newest: 0 })
    }),
  subscribe: () =>
    inLanes(subscribers, (subscriber) => {
      const take = (number: number, { from }): void => {
        subscriber.entries.push({ number, from })
        subscriber.newest = Math.max(subscriber.newest, number)
      }
      return subscriber.client.subscribe(TOPIC, take, { onGap: (gap) => void subscriber.entries.push(gap) })
    }),
  keepCalling(everyMs: number): void {
    const call = async (client: Client): Promise<void> => {
      calls += 1
      const number = calls
      if ((await client.call('double', number)) !== 2 * number) throw new Error('a wrong result')
    }
    loops = subscribers.map(({ client }) => repeat('a call', everyMs, () => call(client)))
  },
  /** A client that moves becomes another publisher. With `until`, its messages still keep their places. */
  async keepPublishing(everyMs: number, options: ConnectOptions): Promise<void> {
    const client = await connect(options)
    const publish = () => {
      published += 1
      return client.publish(TOPIC, published, { until: 'all' })
    }
    loops = [repeat('a publication', everyMs, publish)]
  },
  /** Waits until the publisher has begun `count` more messages, and gives the number of the last one. */
  async publishMore(count: number): Promise<number> {
    const goal = published + count
    await until(() => published >= goal)
    return goal
  },
  /** Resolves also when the time is over: `report` then says what is missing. */
  receive: (number: number, patienceMs: number) =>
    until(() => subscribers.every(({ newest }) => newest >= number), patienceMs),
  async stop(): Promise<number> {
    isStopped = true
    await Promise.all(loops)
    return published
  },
  report: (total: number) => ({
    calls,
    messages: subscribers.reduce(
      (sum, { entries }) => sum + entries.filter((one) => 'number' in one).length,
      0,
    ),
    gaps: subscribers.flatMap(({ entries }) =>
      entries.flatMap((one) => ('reason' in one ? [one.reason] : [])),
    ),
    faults: [...failures, ...subscribers.flatMap(({ entries }) => faultsOf(entries, total))],
    places: subscribers.map(({ client }) => client.node),
  }),
}

export type Orders = typeof orders

process.on('message', async ([order, ...args]: [string, ...unknown[]]) => {
  process.send?.([await orders[order](...args)])
})
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
