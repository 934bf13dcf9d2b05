/**
 * How the cost of the store and the jobs grows: the CPU time of one operation at a usual size, and at ten
 * times that. The serving member and its user share a process, and LMDB's process counts too. Linux only.
 *
 *     node bench/growth.js [--only TEXT] [--against DIR] [--laps 3]
 *     node bench/growth.js --memory [--only TEXT] [--against DIR] [--direct] [--secure]
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { cpuUsOf } from './cpu.js'
import { shuffled } from './laps.js'
import { libraryOf } from './library.js'
import { MEMORY_SHAPES, measureMemory } from './memory.js'
import { wholeNumber } from './options.js'
import { OWN_SIDES, otherBuild } from './sides.js'

const VALUE = Buffer.alloc(64)
const PATIENT = { deadline: 300_000 }
const times = (count, make) => Promise.all(Array.from({ length: count }, (_, index) => make(index)))

/** Runs `work` with each number below `count`, and `lanes` at a time. */
async function inLanes(count, lanes, work) {
  let next = 0
  await times(lanes, async () => {
    while (next < count) await work(next++)
  })
  return count
}

/** Both sizes do the same number of operations, so that both run code that is equally warm. */
async function inRounds(total, size, work) {
  for (let left = total; left > 0; left -= size) await times(size, work)
  return total
}

/** `prepare` returns the work that is measured, which returns its number of operations. */
const SHAPES = {
  'a put beside idle watches': {
    size: 400,
    async prepare({ store }, size) {
      await times(size, async (index) => {
        const items = store.watch(`idle/${index}/`)
        await items.next()
        items.next().catch(() => {})
      })
      // These take longer than the 5 s after which each idle watch renews its poll.
      return () => inLanes(100_000, 100, (index) => store.put(`key/${index % 10_000}`, VALUE))
    },
  },
  'a job among awaited results': {
    size: 1000,
    prepare(node, size) {
      node.handle('mail', () => {}, { concurrency: 100 })
      const job = async () => node.jobs.result('mail', (await node.jobs.add('mail', 0, PATIENT)).id)
      return () => inRounds(10_000, size, job)
    },
  },
  'a get among keys': {
    size: 10_000,
    async prepare({ store }, size) {
      await inLanes(size, 200, (index) => store.put(`key/${index}`, VALUE))
      return () => inLanes(30_000, 100, (index) => store.get(`key/${(index * 7919) % size}`))
    },
  },
  'an acquisition among waiters for a lock': {
    size: 100,
    prepare:
      ({ store }, size) =>
      () =>
        inRounds(1000, size, () => store.lock('one', () => {}, { wait: 300_000 })),
  },
  'a job among verbs with jobs': {
    size: 100,
    prepare(node, size) {
      let done = () => {}
      for (let index = 0; index < size; index++) node.handle(`verb${index}`, () => done())
      return async () => {
        let left = 3000
        const ended = new Promise((resolve) => {
          done = () => void (--left === 0 && resolve())
        })
        const count = await inLanes(left, 100, (index) => node.jobs.add(`verb${index % size}`, 0, PATIENT))
        await ended
        return count
      }
    },
  },
}

async function measure({ side, title, size, dir }) {
  const { createNode } = await libraryOf(side)
  const common = { bind: '127.0.0.1:0', stateDir: dir }
  const server = await createNode({ ...common, name: 'server', seeds: [], store: { dir }, jobs: true })
  const node = await createNode({ ...common, name: 'user', seeds: [server.address] })
  await node.store.get('first', PATIENT)
  const work = await SHAPES[title].prepare(node, size)
  const before = cpuUsOf(process.pid)
  const count = await work()
  process.send((cpuUsOf(process.pid) - before) / count)
}

async function lap(order) {
  const dir = mkdtempSync(join(tmpdir(), 'zmqnet-growth-'))
  const child = fork(import.meta.filename, [JSON.stringify({ ...order, dir })])
  const exited = once(child, 'exit')
  try {
    return (await Promise.race([once(child, 'message'), exited.then(() => [Number.NaN])]))[0]
  } finally {
    child.kill('SIGKILL')
    await exited
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function main() {
  const text = { type: 'string' }
  const flags = Object.fromEntries(['memory', 'direct', 'secure'].map((name) => [name, { type: 'boolean' }]))
  const { values } = parseArgs({
    options: { only: text, against: text, laps: { ...text, default: '3' }, ...flags },
  })
  const sides = [OWN_SIDES[values.direct ? 1 : 0], ...(values.against ? [otherBuild(values.against)] : [])]
  if (values.memory) {
    for (const title of Object.keys(MEMORY_SHAPES).filter((each) => each.includes(values.only ?? '')))
      for (const side of sides) console.log(await measureMemory(side, title, values.secure))
    return
  }
  const median = (list) => list.toSorted((one, other) => one - other)[list.length >> 1]
  for (const [title, { size }] of Object.entries(SHAPES).filter(([title]) =>
    title.includes(values.only ?? ''),
  ))
    for (const side of sides) {
      const costs = { [size]: [], [10 * size]: [] }
      for (let left = wholeNumber('--laps', values.laps); left > 0; left -= 1)
        for (const each of shuffled([size, 10 * size]))
          costs[each].push(await lap({ side, title, size: each }))
      const [usual, large] = Object.values(costs).map(median)
      const figures = `${usual.toFixed(0)} µs at ${size}, ${large.toFixed(0)} µs at ${10 * size}`
      console.log(`${title} (${side.name}): ${figures}; ratio ${(large / usual).toFixed(2)}`)
    }
}

if (process.send) {
  process.on('disconnect', () => process.exit())
  await measure(JSON.parse(process.argv[2]))
} else await main()
