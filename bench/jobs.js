/**
 * Durable jobs beside BullMQ and pg-boss. The server, the producer and each worker are processes. README.md
 * has the method. The exit code is 1 when an aim is missed, or when zmqnet loses a job. `speed` also compares
 * with the built checkout that the variable AGAINST names.
 *
 *     node bench/jobs.js [speed] [--jobs 5000] [--laps 7]
 *     node bench/jobs.js postgres [--jobs 5000] [--laps 7]
 *     node bench/jobs.js dead-rows [--jobs 5000] [--dead 100000]
 *     node bench/jobs.js faults [--block-ms 70000]
 *     node bench/jobs.js backlog [--backlog 1000000]
 */

import { once } from 'node:events'
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { hasPostgres, NO_POSTGRES, PostgresServer } from '../dist/test/support/postgres.js'
import { cpuUsOf } from './cpu.js'
import { ask, askAll, obey, start } from './hosts.js'
import { shuffled } from './laps.js'
import { choose, wholeNumber } from './options.js'
import { hasRedis, NO_REDIS, spawnRedis } from './redis.js'
import { install, OWN_SIDES, otherBuild } from './sides.js'
import { intervalOf, median, round, withRange } from './table.js'
import { freeAddress } from './team.js'

const OWN = { ...OWN_SIDES[0], name: 'zmqnet', sockets: process.env.ZMQNET_SOCKETS }
const BULLMQ = { name: 'BullMQ', file: 'bullmq' }
const OWN_ON_POSTGRES = { ...OWN, isOnPostgres: true }
const PG_BOSS = { name: 'pg-boss', file: 'pgBoss', isOnPostgres: true }
const BODY = { to: 'ann@example.com', template: 'receipt', order: 4711 }
const SLOTS = 25
const ROWS = ['add, one at a time', 'add, 100 in flight', 'completed, 4 x 25 slots']
/** pg-boss has no method that awaits a result. */
const RESULT_ROWS = ['add, then result, 100 in flight', 'add, then result, one at a time']
/** For each row: the least ratio to the other side, or the least rate. */
const AIMS = {
  embedded: [{}, { ratio: 0.5 }, { ratio: 0.6 }, {}, {}],
  postgres: [{}, {}, { rate: 1000 }],
}
const WARM_UP_LAPS = 2
/** No lap but the first begins later, so that the run stays within three minutes. */
const LAST_LAP_MS = 130_000
const FAULTY = { jobs: 200, ms: 2000, retries: { attempts: 10, backoff: 500 } }
/** BullMQ needs up to a minute to find a stalled job. A job that has not ended after this time is lost. */
const PATIENCE_MS = 120_000
/** A repeat may follow the end of the last job within this time. */
const QUIET_MS = 5000

const sum = (values) => values.reduce((total, value) => total + value, 0)
const print = (...cells) => console.log(`| ${cells.join(' | ')} |`)
const printHead = (...cells) =>
  console.log(`| ${cells.join(' | ')} |\n|---|${'---:|'.repeat(cells.length - 1)}`)

/** In a child: the orders of a server, a worker and a producer. */
function orders(system) {
  let producer
  let worker
  const progress = { handled: 0, lastAt: 0 }
  async function logged({ number, ms, blocks }, ledger) {
    appendFileSync(ledger, `start ${number} ${Date.now()}\n`)
    // Only the first run blocks. The wait takes no CPU time, and the event loop stands as in a computation.
    const isFirst = blocks && readFileSync(ledger, 'utf8').split('start').length === 2
    if (isFirst) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    else if (!blocks) await pause(ms)
    appendFileSync(ledger, `end ${number} ${Date.now()}\n`)
  }
  return {
    serve: (places) => system.serve(places),
    async work({ places, name }) {
      const count = () => void Object.assign(progress, { handled: progress.handled + 1, lastAt: Date.now() })
      const handle = (body) => (body.ms === undefined ? count() : logged(body, places.ledger))
      worker = await system.work(places, { name, slots: SLOTS, handle })
    },
    async produce(places) {
      producer = await system.produce(places)
    },
    async add({ count, inFlight, body = BODY, retries, awaits }) {
      let next = 0
      const lane = async () => {
        while (next < count) {
          const job = await producer.add({ ...body, number: next++ }, retries)
          if (awaits) await producer.result(job)
        }
      }
      await Promise.all(Array.from({ length: inFlight }, lane))
    },
    async pause(isPaused) {
      await (producer ?? worker)?.pause(isPaused)
    },
    async statusMs() {
      const startedAt = performance.now()
      await producer.status()
      return performance.now() - startedAt
    },
    progress: () => progress,
    heapMb() {
      setFlagsFromString('--expose-gc')
      runInNewContext('gc')()
      return process.memoryUsage().heapUsed / 1e6
    },
  }
}

/** The processes of one side. */
class Crew {
  static async start(side, workerCount) {
    const dir = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
    process.on('exit', () => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }))
    const names = Array.from({ length: workerCount }, (_, index) => `worker-${index}`)
    const peers = []
    for (const name of ['server', 'producer', ...names]) peers.push({ name, address: await freeAddress() })
    const port = Number(peers[0].address.split(':')[1])
    const places = { peers, port, dir: join(dir, 'store'), ledger: join(dir, 'ledger') }
    appendFileSync(places.ledger, '')
    const [producer, ...workers] = await start(workerCount + 1, import.meta.url, side)
    const crew = Object.assign(new Crew(), { side, dir, places, producer, workers, handled: 0 })
    if (side.isOnPostgres) {
      if (!hasPostgres) throw new Error(NO_POSTGRES)
      crew.postgres = await PostgresServer.open({ settings: { fsync: 'on' } })
      places.url = crew.postgres.url
    }
    await crew.startServer()
    await Promise.all(workers.map((one, index) => ask(one, 'work', { places, name: names[index] })))
    await ask(producer, 'produce', places)
    return crew
  }

  async startServer() {
    const { side, places, dir } = this
    if (side.isOwn) {
      ;[this.server] = await start(1, import.meta.url, side)
      await ask(this.server, 'serve', places)
    } else if (!side.isOnPostgres) this.server = spawnRedis(places.port, dir).server
  }

  get all() {
    return [this.server, this.producer, ...this.workers].filter(Boolean)
  }

  pause(isPaused) {
    return askAll([this.producer, ...this.workers], 'pause', isPaused)
  }

  async close() {
    await kill(...this.all)
    await this.postgres?.close()
  }

  /** The rate of `work`, and the CPU time of all processes for one job. `work` may give the time of its end. */
  async measure(count, work) {
    const cpuUs = () => sum([...this.all, this.postgres].map((one) => (one ? cpuUsOf(one.pid) : 0)))
    const [beforeUs, startedAt] = [cpuUs(), Date.now()]
    const endedAt = (await work()) ?? Date.now()
    return { perSecond: (1000 * count) / (endedAt - startedAt), cpuUs: (cpuUs() - beforeUs) / count }
  }

  add(count, inFlight) {
    return this.measure(count, () => ask(this.producer, 'add', { count, inFlight }))
  }

  /** Ends the pause, and waits for so many more jobs. */
  complete(count) {
    this.handled += count
    return this.measure(count, async () => {
      await this.pause(false)
      for (const endsAt = Date.now() + PATIENCE_MS; Date.now() < endsAt; await pause(50)) {
        const all = await askAll(this.workers, 'progress')
        if (sum(all.map(({ handled }) => handled)) >= this.handled)
          return Math.max(...all.map(({ lastAt }) => lastAt))
      }
      throw new Error(`${this.side.name} has not completed ${count} jobs`)
    })
  }

  addAndAwait(count, inFlight) {
    this.handled += count
    return this.measure(count, () => ask(this.producer, 'add', { count, inFlight, awaits: true }))
  }

  /** One figure for each of ROWS. */
  async lap(jobs) {
    const singles = Math.ceil(jobs / 25)
    await this.pause(true)
    const added = [await this.add(singles, 1), await this.add(jobs, 100)]
    if (sum((await askAll(this.workers, 'progress')).map(({ handled }) => handled)) !== this.handled)
      throw new Error(`${this.side.name} has run a job twice, or during its pause`)
    return [...added, await this.complete(singles + jobs)]
  }

  /** The entries of the ledger, as [number, time]. */
  noted(word) {
    const lines = readFileSync(this.places.ledger, 'utf8').split('\n')
    return lines.filter((line) => line.startsWith(word)).map((line) => line.split(' ').slice(1).map(Number))
  }
}

async function kill(...processes) {
  await Promise.all(processes.map((one) => one.kill('SIGKILL') && once(one, 'exit')))
}

function sides() {
  if (!hasRedis()) console.log(`${NO_REDIS}\n`)
  else install(console.error)
  return hasRedis() ? [OWN, BULLMQ] : [OWN]
}

async function compare(all, aims, { jobs, laps }) {
  const crews = []
  for (const side of all) crews.push(await Crew.start(side, 4))
  const taken = new Map(crews.map((crew) => [crew, []]))
  const endsAt = Date.now() + LAST_LAP_MS
  for (let lap = -WARM_UP_LAPS; lap < laps && (lap <= 0 || Date.now() < endsAt); lap += 1)
    for (const crew of shuffled(crews)) {
      const figures = await crew.lap(jobs)
      if (aims.length > ROWS.length) {
        figures.push(await crew.addAndAwait(Math.ceil(jobs / 5), 100))
        figures.push(await crew.addAndAwait(Math.ceil(jobs / 25), 1))
      }
      if (lap >= 0) taken.get(crew).push(figures)
    }
  const [own, ...others] = crews
  for (const pair of others.length > 0 ? others.map((other) => [own, other]) : [[own]])
    printPair(pair, taken, aims)
  await Promise.all(crews.map((crew) => crew.close()))
}

function printPair(crews, taken, aims) {
  printHead('', ...crews.flatMap(({ side }) => [side.name, 'CPU time']), 'ratio of rates', 'aim')
  for (const [row, title] of [...ROWS, ...RESULT_ROWS].slice(0, aims.length).entries()) {
    const [own, other] = crews.map((crew) => taken.get(crew).map((figures) => figures[row]))
    const middle = (all, name) => round(median(all.map((figure) => figure[name])))
    const cellsOf = (all) => (all ? [`${middle(all, 'perSecond')} /s`, `${middle(all, 'cpuUs')} µs`] : [])
    const ratio = other && intervalOf(own.map(({ perSecond }, lap) => perSecond / other[lap].perSecond))
    // The aims are about other systems, and not about another build.
    const aim = crews[1]?.side.isOwn ? {} : aims[row]
    const least = aim.rate ? `${round(aim.rate)} /s` : aim.ratio
    print(title, ...cellsOf(own), ...cellsOf(other), withRange(ratio), least ? `at least ${least}` : '')
    if (ratio?.middle < aim.ratio || median(own.map(({ perSecond }) => perSecond)) < aim.rate)
      process.exitCode = 1
  }
  console.log()
}

function speed(sizes) {
  const { AGAINST } = process.env
  const builds = AGAINST === undefined ? [] : [{ ...OWN, ...otherBuild(AGAINST) }]
  return compare([...sides(), ...builds], AIMS.embedded, sizes)
}

function postgres(sizes) {
  install(console.error)
  return compare([OWN_ON_POSTGRES, PG_BOSS], AIMS.postgres, sizes)
}

/** An open transaction keeps all dead rows, as a dump or a report does. */
async function deadRows({ jobs, dead }) {
  const crew = await Crew.start(OWN_ON_POSTGRES, 4)
  const figures = async (title) => {
    const cells = (await crew.lap(jobs)).map(
      ({ perSecond, cpuUs }) => `${round(perSecond)} /s, ${round(cpuUs)} µs`,
    )
    print(title, ...cells, `${round(await ask(crew.producer, 'statusMs'))} ms`)
  }
  for (let lap = 0; lap < WARM_UP_LAPS; lap += 1) await crew.lap(jobs)
  printHead('rate and CPU time', ...ROWS, 'jobs.status()')
  await figures('at first')
  const report = new (await import('pg')).default.Client(crew.places.url).on('error', () => {})
  await report.connect()
  await report.query('begin; select txid_current()')
  for (const before = crew.handled; crew.handled < before + dead; ) await crew.lap(jobs)
  await figures(`after ${round(dead)} jobs`)
  await kill(crew.server)
  await crew.startServer()
  await crew.lap(jobs)
  await figures('with a new runner')
  await crew.close()
}

/** Strikes in the middle of the first jobs, and waits until each job has ended. */
async function suffer(side, { jobs, body, strike }) {
  const crew = await Crew.start(side, 2)
  await ask(crew.producer, 'add', { count: jobs, inFlight: 100, body, retries: FAULTY.retries })
  const endsAt = Date.now() + body.ms + PATIENCE_MS
  const distinct = (word) => new Set(crew.noted(word).map(([number]) => number)).size
  while (distinct('start') < Math.min(jobs, 2 * SLOTS) && Date.now() < endsAt) await pause(50)
  const struckAt = Date.now()
  await strike?.(crew)
  const isOver = () => distinct('end') === jobs && Date.now() > struckAt + body.ms
  while (!isOver() && Date.now() < endsAt) await pause(250)
  await pause(QUIET_MS)
  await kill(...crew.all)
  const lastMs = Math.max(struckAt, ...crew.noted('end').map(([, at]) => at)) - struckAt
  return {
    side,
    lost: jobs - distinct('end'),
    repeated: crew.noted('start').length - distinct('start'),
    lastMs,
  }
}

async function faults(sizes) {
  const [all, blockMs] = [sides(), sizes['block-ms']]
  const busy = { jobs: FAULTY.jobs, body: { ms: FAULTY.ms } }
  const rows = {
    'a worker is killed': { ...busy, strike: ({ workers }) => kill(workers[0]) },
    'the server is killed and restarts': {
      ...busy,
      strike: (crew) => kill(crew.server).then(() => pause(FAULTY.ms).then(() => crew.startServer())),
    },
    [`a handler blocks for ${round(blockMs / 1000)} s`]: { jobs: 1, body: { ms: blockMs, blocks: true } },
  }
  printHead('', 'side', 'jobs', 'lost', 'repeated', 'last end after')
  for (const [title, row] of Object.entries(rows))
    for (const { side, lost, repeated, lastMs } of await Promise.all(all.map((each) => suffer(each, row)))) {
      print(title, side.name, row.jobs, lost, repeated, `${round(lastMs / 1000)} s`)
      if (side.isOwn && lost > 0) process.exitCode = 1
    }
}

async function backlog({ backlog: count }) {
  const crew = await Crew.start(OWN, 4)
  const heap = async (when) => print(when, `${(await ask(crew.server, 'heapMb')).toFixed(1)} MB`)
  const part = Math.min(count, 20_000)
  await crew.lap(part)
  printHead('the runner, which also serves the store', 'heap')
  await heap(`idle, after ${round(part)} jobs`)
  await ask(crew.producer, 'pause', true)
  for (let left = count; left > 0; left -= part) await crew.add(Math.min(left, part), 1000)
  await heap(`paused, with ${round(count)} waiting jobs`)
  const { perSecond } = await crew.complete(Math.ceil(part / 2))
  await heap(`at work on them, at ${round(perSecond)} /s`)
  await kill(...crew.all)
}

async function main() {
  const parts = { speed, postgres, 'dead-rows': deadRows, faults, backlog }
  const defaults = { jobs: '5000', laps: '7', dead: '100000', 'block-ms': '70000', backlog: '1000000' }
  const options = Object.fromEntries(Object.keys(defaults).map((name) => [name, { type: 'string' }]))
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const sizeOf = ([name, text]) => [name, wholeNumber(`--${name}`, values[name] ?? text)]
  const sizes = Object.fromEntries(Object.entries(defaults).map(sizeOf))
  for (const part of choose(Object.keys(parts), positionals.length > 0 ? positionals : ['speed'])) {
    await parts[part](sizes)
    console.log()
  }
  console.log(`The run took ${Math.round(process.uptime())} s.`)
}

if (process.send) {
  const side = JSON.parse(process.argv[2])
  obey(orders(await (await import('./sides/jobs.js'))[side.file](side)))
} else {
  // The exit ends Redis. The children end when they lose their parent.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  process.setMaxListeners(0)
  await main()
  process.exit()
}
