/**
 * Streams between two processes: node bench/streams.js [rates | memory | paused]
 *
 * - rates: beside server streaming of @grpc/grpc-js, in turns. Both carry plain bytes from one generator,
 *   and the reader counts them.
 * - memory: 5 GB go to a slower reader, or what fits into 100 s. How much does each process grow?
 * - paused: 1,000 readers take one item and no more. Do other calls still work?
 *
 * Each takes less than two minutes. The exit code is 1 when an aim is missed.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { pipeline } from 'node:stream/promises'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { createNode } from '../dist/library/index.js'
import { install } from './sides.js'

const LAPS = 7
const LAP_MS = 700
const LARGE_BYTES = 65_536
const ROWS = [
  { title: '32 B, ready', aim: 2, order: { bytes: 32 } },
  { title: '32 B, one in each turn', aim: 0.9, order: { bytes: 32, isSingle: true } },
  { title: '64 KiB', aim: 0.9, order: { bytes: LARGE_BYTES } },
]
const same = (bytes) => bytes
const SERVICE = {
  items: {
    path: '/bench/items',
    responseStream: true,
    requestSerialize: (order) => Buffer.from(JSON.stringify(order)),
    requestDeserialize: JSON.parse,
    responseSerialize: same,
    responseDeserialize: same,
  },
}
const MESH = { network: 'bench-streams', bind: '127.0.0.1:0' }

const median = (values) => values.toSorted((one, other) => one - other)[values.length >> 1]
const rounded = (value) => Number(value.toPrecision(3)).toLocaleString('en')

/** The generator ends by itself, so that nothing of one lap is still on its way in the next. */
async function* items({ bytes, count = Number.POSITIVE_INFINITY, ms = Number.POSITIVE_INFINITY, isSingle }) {
  const endAt = performance.now() + ms
  for (let made = 0; made < count && (made % 64 > 0 || performance.now() < endAt); made += 1) {
    if (isSingle) await nextTurn()
    yield Buffer.allocUnsafe(bytes).fill(1)
  }
}

/** What this process has used so far. The system keeps the peak, so no sample can miss it. */
function usage() {
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
  return { cpuUs: userCPUTime + systemCPUTime, bytes: process.memoryUsage.rss(), peakBytes: maxRSS * 1024 }
}

async function provide(part) {
  const node = await createNode({ ...MESH, name: 'provider', seeds: [] })
  node.handle('items', items, { concurrency: 1000 })
  node.handle('usage', usage)
  process.on('disconnect', () => process.exit())
  process.send({ address: node.address, port: part === 'rates' ? await serveGrpc() : undefined })
}

async function serveGrpc() {
  const grpc = await import('@grpc/grpc-js')
  const server = new grpc.Server()
  server.addService(SERVICE, { items: (call) => pipeline(items(call.request), call) })
  return await new Promise((resolve, reject) => {
    const credentials = grpc.ServerCredentials.createInsecure()
    server.bindAsync('127.0.0.1:0', credentials, (error, port) => (error ? reject(error) : resolve(port)))
  })
}

async function lap(node, open) {
  const cpuUs = async () => (await node.call('usage')).cpuUs + usage().cpuUs
  const [beforeUs, startedAt] = [await cpuUs(), performance.now()]
  let count = 0
  for await (const _ of open()) count += 1
  const rate = (1000 * count) / (performance.now() - startedAt)
  return { rate, cpuUs: ((await cpuUs()) - beforeUs) / count }
}

async function rates(node, port) {
  const grpc = await import('@grpc/grpc-js')
  const Client = grpc.makeGenericClientConstructor(SERVICE)
  const client = new Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), {
    'grpc.enable_http_proxy': 0,
  })
  console.log('| items | zmqnet | gRPC | ratio | aim | CPU time, zmqnet | CPU time, gRPC |')
  console.log('|---|---:|---:|---:|---:|---:|---:|')
  let isMet = true
  for (const { title, aim, order } of ROWS) {
    const laps = []
    for (let index = 0; index <= LAPS; index += 1) {
      const own = await lap(node, () => node.stream('items', { ...order, ms: LAP_MS }))
      const other = await lap(node, () => client.items({ ...order, ms: LAP_MS }))
      // The first lap warms up.
      if (index > 0) laps.push({ own, other })
    }
    const ratios = laps.map(({ own, other }) => own.rate / other.rate)
    const [ratio, worst, best] = [median(ratios), Math.min(...ratios), Math.max(...ratios)]
    const both = (key, unit) =>
      ['own', 'other'].map((side) => `${rounded(median(laps.map((each) => each[side][key])))} ${unit}`)
    const range = `${ratio.toFixed(2)} (${worst.toFixed(2)} to ${best.toFixed(2)})`
    console.log(`| ${[title, ...both('rate', '/s'), range, aim, ...both('cpuUs', 'µs')].join(' | ')} |`)
    isMet &&= ratio >= aim
  }
  return isMet
}

/** Runs `work`, and prints how far the peaks of both processes lie above their memory before it. */
async function growthOf(node, work) {
  const both = async () => [await node.call('usage'), usage()]
  const before = await both()
  await work()
  const grown = (await both()).map(({ peakBytes }, index) => (peakBytes - before[index].bytes) / 1e6)
  console.log(`The provider grew by ${grown[0].toFixed(0)} MB, the reader by ${grown[1].toFixed(0)} MB`)
  return Math.max(...grown)
}

async function memory(node) {
  const count = Math.ceil(5e9 / LARGE_BYTES)
  let read = 0
  const grownMb = await growthOf(node, async () => {
    const startedAt = performance.now()
    for await (const _ of node.stream('items', { bytes: LARGE_BYTES, count, ms: 100_000 })) {
      read += 1
      // In a long pause, a provider that is not held back would make hundreds of megabytes.
      if (read % 20_000 === 0) await sleep(1000)
      else if (read % 64 === 0) await sleep(1)
    }
    const seconds = (performance.now() - startedAt) / 1000
    console.log(`${rounded((read * LARGE_BYTES) / 1e9)} GB in ${seconds.toFixed(1)} s`)
  })
  return read === count && grownMb <= 100
}

async function paused(node) {
  const failures = []
  const attempt = (promise) => promise.catch((error) => failures.push(error.message))
  await growthOf(node, async () => {
    const streams = Array.from({ length: 1000 }, () => node.stream('items', { bytes: 1024 }))
    for (const stream of streams) await attempt(stream.next())
    const times = []
    for (let index = 0; index < 2000; index += 1) {
      const startedAt = performance.now()
      await attempt(node.call('usage'))
      times.push(performance.now() - startedAt)
    }
    await Promise.all(streams.map((stream) => attempt(stream.return())))
    console.log(`2,000 calls beside 1,000 paused streams: p50 ${rounded(median(times))} ms`)
    console.log(`${failures.length} failed`, ...new Set(failures))
  })
  return failures.length === 0
}

const PARTS = { rates, memory, paused }
const [part = 'rates', role] = process.argv.slice(2)
if (!Object.hasOwn(PARTS, part)) {
  console.error('Usage: node bench/streams.js [rates | memory | paused]')
  process.exit(2)
}
if (role === 'provider') await provide(part)
else {
  if (part === 'rates') install(console.error)
  const [{ address, port }] = await once(fork(new URL(import.meta.url), [part, 'provider']), 'message')
  const node = await createNode({ ...MESH, name: 'reader', seeds: [address] })
  await node.call('usage', undefined, { wait: 9000 })
  process.exit((await PARTS[part](node, port)) ? 0 : 1)
}
