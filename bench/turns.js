/**
 * Calls to a server that computes beside them, in long turns of its event loop. The calls come at a fixed rate
 * for 8 s, and each has 10 s. "Computing" blocks the loop without using a core. Each lap has new processes.
 *
 *     node bench/turns.js [--against DIR] [--laps 1]
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { shuffled } from './laps.js'
import { libraryOf } from './library.js'
import { wholeNumber } from './options.js'
import { chooseOthers, OWN_SIDES, otherBuild } from './sides.js'
import { Results } from './table.js'
import { freeAddress } from './team.js'

const RUN_MS = 8000
const DEADLINE_MS = 10_000
const TURN_MS = 250
/** With `blockMs`, one turn in every 5 s takes that long. */
const SHAPES = [
  { title: 'beside long turns, 100 calls/s of 2 ms', perSecond: 100, workMs: 2 },
  {
    title: 'beside long turns and blocks of 3 s, 40 calls/s of 2 ms',
    perSecond: 40,
    workMs: 2,
    blockMs: 3000,
  },
]

const compute = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** For each system: `serve` answers with `work`, and `connect` gives a function that makes one call. */
const SYSTEMS = {
  zmqnet: {
    async serve(side, address, work) {
      const { createNode } = await libraryOf(side)
      ;(await createNode({ name: 'server', bind: address, seeds: [] })).handle('work', work)
    },
    async connect(side, address) {
      const { createNode } = await libraryOf(side)
      const node = await createNode({ name: 'caller', bind: '127.0.0.1:0', seeds: [address] })
      await node.ready()
      return () => node.call('work')
    },
  },
  nats: {
    async serve(_, client, work) {
      const { open, startBroker } = await import('./sides/nats.js')
      startBroker({ client })
      const connection = await open({ client })
      connection.subscribe('work', { callback: (_, message) => message.respond(work()) })
      await connection.flush()
    },
    async connect(_, client) {
      const connection = await (await import('./sides/nats.js')).open({ client })
      return () => connection.request('work', '', { timeout: DEADLINE_MS })
    },
  },
  http: {
    async serve(_, address, work) {
      const [host, port] = address.split(':')
      const server = createServer({ keepAliveTimeout: 600_000 }, (_, response) => response.end(work()))
      await once(server.listen(Number(port), host), 'listening')
    },
    async connect(_, address) {
      const pool = new (await import('undici')).Pool(`http://${address}`, { keepAliveTimeout: 600_000 })
      const call = async () => {
        const signal = AbortSignal.timeout(DEADLINE_MS)
        await (await pool.request({ method: 'POST', path: '/', signal })).body.dump()
      }
      // A server accepts one connection in a turn, so they are opened before the turns get long.
      await Promise.all(Array.from({ length: 256 }, call))
      return call
    },
  },
}

async function serve({ side, address, shape: { workMs, blockMs = TURN_MS } }) {
  await SYSTEMS[side.file].serve(side, address, () => compute(workMs))
  let blocksAt = 0
  const turn = () => {
    const isBlock = performance.now() >= blocksAt
    if (isBlock) blocksAt = performance.now() + 5000
    compute(isBlock ? blockMs : TURN_MS)
    setImmediate(turn)
  }
  process.once('message', turn)
  process.send({})
}

async function call({ side, address, shape: { perSecond } }) {
  const callOnce = await SYSTEMS[side.file].connect(side, address)
  await callOnce()
  process.send({})
  await once(process, 'message')
  const [count, startedAt] = [(perSecond * RUN_MS) / 1000, performance.now()]
  const timed = async (_, index) => {
    await sleep(startedAt + (index * 1000) / perSecond - performance.now())
    const at = performance.now()
    await callOnce()
    return performance.now() - at
  }
  const ends = await Promise.allSettled(Array.from({ length: count }, timed))
  const times = ends.flatMap(({ value }) => value ?? []).sort((one, other) => one - other)
  process.send({ share: times.length / count, medianMs: times[Math.floor(times.length / 2)] })
}

async function lap(side, shape) {
  const address = await freeAddress()
  const children = []
  const answerOf = async (child) => (await once(child, 'message', { signal: AbortSignal.timeout(60_000) }))[0]
  try {
    for (const role of ['serve', 'call']) {
      children.push(fork(import.meta.filename, [role, JSON.stringify({ side, address, shape })]))
      await answerOf(children.at(-1))
    }
    for (const child of children) child.send('begin')
    return await answerOf(children[1])
  } finally {
    for (const child of children) child.disconnect()
    await Promise.all(children.map((child) => child.exitCode ?? once(child, 'exit')))
  }
}

async function main() {
  const options = { against: { type: 'string' }, laps: { type: 'string', default: '1' } }
  const { against, laps } = parseArgs({ options }).values
  const others = against ? [otherBuild(against)] : chooseOthers(console.error)
  const sides = [...OWN_SIDES, ...others.filter(({ file }) => file in SYSTEMS)]
  const results = new Results(sides)
  for (const shape of SHAPES) {
    for (let left = wholeNumber('--laps', laps); left > 0; left -= 1) {
      for (const side of shuffled(sides)) {
        const { share, medianMs = Number.NaN } = await lap(side, shape)
        results.add(`${shape.title}, completed`, side, 100 * share, { unit: '%' })
        results.add(`${shape.title}, p50`, side, medianMs, { unit: 'ms', lessIsBetter: true })
      }
    }
  }
  console.log(`${results}`)
}

if (process.send) {
  process.on('disconnect', () => process.exit())
  await { serve, call }[process.argv[2]](JSON.parse(process.argv[3]))
} else await main()
