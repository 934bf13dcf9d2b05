/** Thousands of clients with direct sockets, in real processes. ../README.md describes the two parts. */

import { randomUUID } from 'node:crypto'
import type { ConnectOptions, NodeOptions, SocketKind } from '../../../src/index.ts'
import { probe, type Running, startScript } from '../../support/child.ts'
import { below, type Result, withEvidence } from '../subject.ts'
import { names } from '../workloads/workload.ts'
import type { Orders } from './process.ts'
import { watchSaturation } from './saturation.ts'

const PUBLICATIONS = 10
const MEMBERS = names('member', 3)
/** In the rolling restart. Few clients get the shortest interval. */
const DELIVERIES_PER_CALL = 10
const MIN_INTERVAL_MS = 100
/** Before the first restart, and after each. */
const PUBLICATIONS_BETWEEN = 3
/** A member needs one descriptor for each client, and these for itself and its peers. */
const OWN_DESCRIPTORS = 200
/** For a connection, and for a message to reach all clients. */
const PATIENCE_MS = 60_000
const ORDER_MS = 300_000
/** The processes that hold the clients. */
const HOSTS = 4
const CALLS_PER_SECOND = 100
/** Cores that are saturated for half of the default deadline explain why calls miss it. */
const SATURATED_MS = 5000

let settings: { readonly folder: string; readonly sockets: SocketKind | undefined }
const network = `crowd-${randomUUID().slice(0, 8)}`
const children: Running[] = []

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

function start(): Running {
  const options = { env: { ZMQNET_STATE_DIR: settings.folder }, deadlineMs: ORDER_MS }
  const child = startScript(undefined, new URL('./process.js', import.meta.url), [], options)
  children.push(child)
  return child
}

/** A process takes one order at a time. Rejects when it ends. */
async function ask<K extends keyof Orders>(child: Running, order: K, ...args: Parameters<Orders[K]>) {
  child.process.send([order, ...args])
  const [result] = await child.message<[Awaited<ReturnType<Orders[K]>>]>().catch((error) => {
    throw new Error(`The order "${order}" failed. ${error.message}`)
  })
  return result
}

function askAll<K extends keyof Orders>(some: readonly Running[], order: K, ...args: Parameters<Orders[K]>) {
  return Promise.all(some.map((child) => ask(child, order, ...args)))
}

async function timed(what: string, work: () => Promise<unknown>): Promise<void> {
  const startedAt = performance.now()
  await work()
  say(`  ${what}: ${((performance.now() - startedAt) / 1000).toFixed(1)} s`)
}

function sayUsage(who: string, { cpuMs, peakKib }: ReturnType<Orders['usage']>): void {
  say(`  ${who}: ${(cpuMs / 1000).toFixed(1)} s of CPU time, at most ${Math.round(peakKib / 1024)} MiB`)
}

/** Such as "3 (twice: 2, out of order: 1)". */
function tally(texts: readonly string[]): string {
  const counts = new Map<string, number>()
  for (const text of texts.toSorted()) counts.set(text, (counts.get(text) ?? 0) + 1)
  const detail = [...counts].map(([text, count]) => `${text}: ${count}`).join(', ')
  return texts.length === 0 ? '0' : `${texts.length} (${detail})`
}

async function startMember(name: string, options: NodeOptions) {
  const { sockets } = settings
  const child = start()
  const all = { name, network, bind: '127.0.0.1:0', seeds: [], ...(sockets && { sockets }), ...options }
  return { name, child, address: await ask(child, 'serve', all) }
}

function clientOptions(seeds: readonly string[]): ConnectOptions {
  return { network, seeds, sockets: 'direct', timeout: PATIENCE_MS }
}

async function startSubscribers(total: number, options: ConnectOptions): Promise<Running[]> {
  const hosts = Array.from({ length: Math.min(HOSTS, total) }, start)
  const connect = (host: Running, index: number) =>
    ask(host, 'connect', Math.floor((total + index) / hosts.length), options)
  await timed('connected', () => Promise.all(hosts.map(connect)))
  await timed('subscribed', () => askAll(hosts, 'subscribe'))
  return hosts
}

async function judge(hosts: readonly Running[], total: number, mayHaveGaps: boolean): Promise<Result> {
  const reports = await askAll(hosts, 'report', total)
  const sum = (key: 'calls' | 'messages'): number => reports.reduce((all, each) => all + each[key], 0)
  const list = (key: 'gaps' | 'faults' | 'places'): string[] => reports.flatMap((each) => each[key])
  const faults = [...list('faults'), ...(mayHaveGaps ? [] : list('gaps').map(() => 'a gap'))]
  say(`  clients: ${tally(list('places'))}`)
  say(`  gaps: ${tally(list('gaps'))}`)
  const counts = { publications: total, deliveries: sum('messages'), calls: sum('calls') }
  return { findings: faults.length === 0 ? [] : [tally(faults)], counts }
}

async function fanOut(total: number): Promise<Result> {
  say(`${total} subscribers at one member`)
  const { child, address } = await startMember('member', {})
  sayUsage('the member without clients', await ask(child, 'usage'))
  const hosts = await startSubscribers(total, clientOptions([address]))
  sayUsage('the member with its subscribers', await ask(child, 'usage'))
  await timed('published and delivered', async () => {
    await ask(child, 'publish', PUBLICATIONS)
    await askAll(hosts, 'receive', PUBLICATIONS, PATIENCE_MS)
  })
  sayUsage('the member at the end', await ask(child, 'usage'))
  return await judge(hosts, PUBLICATIONS, false)
}

async function rollingRestart(total: number): Promise<Result> {
  say(`${total} clients around ${MEMBERS.length} members, through a rolling restart`)
  const members: Awaited<ReturnType<typeof startMember>>[] = []
  const addresses = (): string[] => members.map(({ address }) => address)
  const meet = () => Promise.all(members.map(({ child }) => ask(child, 'meet', MEMBERS.length - 1)))
  for (const name of MEMBERS) members.push(await startMember(name, { seeds: addresses() }))
  await meet()
  const seeds = addresses()
  const hosts = await startSubscribers(total, { ...clientOptions(seeds), spread: true })
  const intervalMs = (perSecond: number): number => Math.max(MIN_INTERVAL_MS, (1000 * total) / perSecond)
  const publisher = start()
  await ask(
    publisher,
    'keepPublishing',
    intervalMs(CALLS_PER_SECOND * DELIVERIES_PER_CALL),
    clientOptions(seeds),
  )
  await askAll(hosts, 'keepCalling', intervalMs(CALLS_PER_SECOND))
  const readSaturatedMs = watchSaturation()
  let newest = await ask(publisher, 'publishMore', PUBLICATIONS_BETWEEN)
  for (const [index, { name, child, address }] of members.entries()) {
    await timed(`${name} restarted`, async () => {
      sayUsage(`${name} until its restart`, await ask(child, 'close'))
      await child.end()
      members[index] = await startMember(name, { bind: address, seeds: seeds.toSpliced(index, 1) })
      await meet()
    })
    newest = await ask(publisher, 'publishMore', PUBLICATIONS_BETWEEN)
  }
  await timed('all had a new message', () => askAll(hosts, 'receive', newest, PATIENCE_MS))
  // The last message begins when every client is back, so each must get it.
  await ask(publisher, 'publishMore', 1)
  const [published = 0] = await askAll([publisher, ...hosts], 'stop')
  await askAll(hosts, 'receive', published, PATIENCE_MS)
  for (const { name, child } of members) sayUsage(`${name} since its restart`, await ask(child, 'usage'))
  const saturatedMs = readSaturatedMs()
  const fact = `all cores were saturated for ${(saturatedMs / 1000).toFixed(1)} s in a row`
  say(`  ${fact}`)
  const result = await judge([publisher, ...hosts], published, true)
  // A lack of CPU time explains failed calls, but does not excuse them.
  if (saturatedMs < SATURATED_MS || !result.findings.some((each) => each.includes('failed'))) return result
  const cause = `${fact}, so this machine lacks the CPU time for this size; try a smaller --size`
  return { ...result, findings: result.findings.map((each) => `${each}; ${cause}`) }
}

export async function play({ part, size, sockets }): Promise<Result> {
  // Node.js has raised its soft limit to the hard one, and the shell inherits that.
  const limit = Number.parseInt(probe('sh', ['-c', 'ulimit -n']).out, 10)
  const needed = size + OWN_DESCRIPTORS
  if (limit < needed)
    throw new Error(`ulimit -n is ${limit}, but a member needs ${needed}: raise it, or take fewer clients`)
  return await withEvidence((folder) => {
    settings = { folder, sockets }
    const played = part.startsWith('restart') ? rollingRestart(size) : fanOut(size)
    return played.finally(() => Promise.all(children.splice(0).map((child) => child.end())))
  })
}

export const shortfalls = (counts, { part, size }) =>
  below(counts, { deliveries: PUBLICATIONS * size, calls: part.startsWith('restart') ? size : 0 })
