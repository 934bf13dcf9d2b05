/**
 * The store beside Redis, and beside the client etcd3 on three local etcd processes:
 * node bench/store.js [PART...]
 *
 * - costs: rate and CPU time of the embedded store, beside Redis, direct sockets and the checkout that AGAINST
 *   names.
 * - writes: 100 in flight, embedded and through the mesh to etcd.
 * - engines: the same puts and gets on LMDB, on one etcd and on one PostgreSQL.
 * - locks: from the release of a lock to its waiter in another process, beside the election of etcd3.
 * - killed: from the death of a holder to its waiter.
 * - keys: a get among 1,000,000 keys over one among 100,000. Filling etcd takes a minute or two.
 * - expiry: 100,000 keys that expire together.
 * - against: writes over those of the built checkout that the variable AGAINST names.
 *
 * Without a part, all of them run. The exit code is 1 when an aim is missed. Those of costs hold only over
 * 0.5, so they are shown and not judged.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { EtcdCluster, hasEtcd } from '../dist/test/support/etcd.js'
import { hasPostgres, PostgresServer } from '../dist/test/support/postgres.js'
import { cpuUsOf } from './cpu.js'
import { shuffled } from './laps.js'
import { hasRedis, NO_REDIS, spawnRedis } from './redis.js'
import { buildsOf, install, OWN_SIDES } from './sides.js'
import { intervalOf, median, round, withRange } from './table.js'

const LAPS = 7
const LAP_MS = 1000
const HANDOVERS_IN_LAP = 3
/** A waiter waits at least so long. A new watch of etcd may need 100 ms to catch up, which must not count. */
const SETTLE_MS = 150
const KILLS = 3
const KILLED_TTL_MS = 2000
const ENGINES = ['embedded', 'etcd']

const COSTS = { laps: 9, lapMs: 400, leadMs: 100, warmMs: 3000 }
/**
 * `callers` is the number of other members that call; with 0, the serving member does. Each has `inFlight`
 * operations open. Rows with many operations come first, because they warm the processes up for the others.
 */
const COST_ROWS = [
  { title: 'put, other member, 100 in flight', operation: 'put', callers: 1, inFlight: 100 },
  { title: 'put, other member', operation: 'put', callers: 1, inFlight: 1, aim: 1.4 },
  { title: 'put, serving member', operation: 'put', callers: 0, inFlight: 1, aim: 1.4 },
  { title: 'get, other member, 100 in flight', operation: 'get', callers: 1, inFlight: 100 },
  { title: 'get, other member', operation: 'get', callers: 1, inFlight: 1 },
  { title: 'get, serving member', operation: 'get', callers: 0, inFlight: 1 },
  { title: 'hot key, 20 callers in 4 processes', operation: 'count', callers: 4, inFlight: 5, aim: 15 },
]

const sum = (values) => values.reduce((total, value) => total + value, 0)

/** What a part has started. */
const cleanups = []

async function start(options) {
  const child = fork(new URL('./store-worker.js', import.meta.url))
  const exited = once(child, 'exit')
  const kill = () => child.kill('SIGKILL') && exited
  cleanups.push(kill)
  const ask = async (kind, order) => {
    child.send({ kind, ...order })
    const [answer] = await Promise.race([once(child, 'message'), exited.then(() => [])])
    if (answer === undefined) throw new Error(`A process has ended during "${kind}"`)
    return answer.value
  }
  return { ask, kill, pid: child.pid, seeds: [await ask('start', options)] }
}

/** A new and empty store, as the options of a member that serves it. */
async function newPlace(engine, { size } = {}) {
  if (engine === 'embedded') {
    const dir = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
    cleanups.push(() => rmSync(dir, { recursive: true, force: true }))
    return { dir }
  }
  if (engine === 'PostgreSQL') {
    const server = await PostgresServer.open({ settings: { fsync: 'on' } })
    cleanups.push(() => server.close())
    return { postgres: server.url }
  }
  const cluster = await EtcdCluster.open({ size, electionMs: 1000 })
  cleanups.push(() => cluster.close())
  return { hosts: cluster.hosts }
}

/** Takes each figure in each lap, after a lap that warms up. Gives the laps of each. */
async function inTurns(measures) {
  const laps = measures.map(() => [])
  for (let lap = 0; lap <= LAPS; lap += 1)
    for (const [index, measure] of measures.entries()) laps[index].push(await measure(lap === 0 ? 3 : 1))
  return laps.map((values) => values.slice(1))
}

function print(cells, isMet = true) {
  console.log(`| ${cells.join(' | ')} |`)
  if (!isMet) process.exitCode = 1
}

function printHead(...cells) {
  print(cells)
  console.log(`|---|${'---:|'.repeat(cells.length - 1)}`)
}

function ratioOf(above, below) {
  const ratios = above.map((value, lap) => value / below[lap])
  return { middle: median(ratios), lowest: Math.min(...ratios), highest: Math.max(...ratios) }
}

const startCallers = (options) => Promise.all(Array.from({ length: 4 }, () => start(options)))

async function meshOf({ name, build, sockets }) {
  const { href: root } = pathToFileURL(resolve(build))
  const server = await start({ ...(await newPlace('embedded')), root, sockets })
  const callers = await startCallers({ seeds: server.seeds, root, sockets })
  return { name, server, callers, warmMs: COSTS.warmMs }
}

/** Redis has its file on the same disk as the store. */
async function startRedis() {
  install(console.error)
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const { port } = probe.address()
  await once(probe.close(), 'close')
  const { dir } = await newPlace('embedded')
  const { server, exited, kill } = spawnRedis(port, dir)
  cleanups.push(kill)
  const failed = exited.then(() => Promise.reject(new Error('redis-server has ended at its start')))
  const callers = await Promise.race([startCallers({ url: `redis://127.0.0.1:${port}` }), failed])
  return { name: 'Redis', server, callers, warmMs: COSTS.warmMs / 3 }
}

/** The rate of a row on one side, and the CPU time for one operation in the server and the callers. */
async function costOf(side, { operation, callers: count, inFlight }, ms) {
  const { server } = side
  // No program runs inside of Redis, so a client stands for the serving member.
  const callers = count === 0 && server.ask ? [server] : side.callers.slice(0, Math.max(1, count))
  const usage = () => sum([...new Set([server, ...callers])].map(({ pid }) => cpuUsOf(pid)))
  const [startedUs, startedAt] = [usage(), performance.now()]
  const done = sum(await Promise.all(callers.map(({ ask }) => ask('repeat', { operation, ms, inFlight }))))
  const perSecond = (1000 * done) / (performance.now() - startedAt)
  if (operation === 'count') side.counted = (side.counted ?? 0) + done
  return { perSecond, cpuUs: (usage() - startedUs) / done }
}

/** Gives the rates and CPU times of each side, with one value for each lap. */
async function lapsOfCosts(sides, row) {
  for (const side of sides) await costOf(side, row, side.warmMs)
  const laps = new Map(sides.map((side) => [side, { rates: [], times: [] }]))
  for (let lap = 0; lap < COSTS.laps; lap += 1)
    for (const [side, { rates, times }] of shuffled([...laps])) {
      // After a pause, the updates of a hot key begin with conflicts.
      await costOf(side, row, COSTS.leadMs)
      const { perSecond, cpuUs } = await costOf(side, row, COSTS.lapMs)
      rates.push(perSecond)
      times.push(cpuUs)
    }
  return laps
}

async function costs() {
  const sides = []
  for (const build of buildsOf(process.env.AGAINST)) sides.push(await meshOf(build))
  const [own, other] = sides
  sides.push(await meshOf({ ...OWN_SIDES[1], name: 'direct sockets' }))
  if (hasRedis()) sides.push(await startRedis())
  else console.log(`${NO_REDIS}\n`)
  for (const { callers } of sides) await callers[0].ask('seed')
  console.log('A ratio above 1 means that this build is better. Its 95 % interval is in brackets.\n')
  printHead('', 'side', 'rate', 'CPU time', 'ratio of rates', 'ratio of CPU time', 'aim')
  const over = (above, below) => intervalOf(above.map((value, lap) => value / below[lap]))
  for (const row of COST_ROWS) {
    const laps = await lapsOfCosts(sides, row)
    const ours = laps.get(own)
    for (const [side, { rates, times }] of laps) {
      const ratios =
        side === own ? [undefined, undefined] : [over(ours.rates, rates), over(times, ours.times)]
      const aim = side === other && row.aim !== undefined ? `at least ${row.aim} over 0.5` : ''
      const figures = [`${round(median(rates))} /s`, `${round(median(times))} µs`]
      print([row.title, side.name, ...figures, ...ratios.map(withRange), aim])
    }
  }
  for (const { name, callers, counted } of sides) {
    const found = await callers[0].ask('counted')
    if (found !== counted) throw new Error(`The hot key of ${name} is ${found} after ${counted} operations`)
  }
}

async function writes() {
  const etcd = await newPlace('etcd')
  const { seeds } = await start(etcd)
  const rows = [
    { title: 'embedded, at the serving member', aim: 5, worker: await start(await newPlace('embedded')) },
    { title: 'etcd, through a serving member', aim: 0.7, worker: await start({ seeds }) },
  ]
  const workers = [await start({ ...etcd, isDirect: true }), ...rows.map(({ worker }) => worker)]
  const [direct, ...own] = await inTurns(
    workers.map((worker) => (length) => worker.ask('write', { ms: length * LAP_MS, inFlight: 100 })),
  )
  printHead('writes, 100 in flight', 'zmqnet', 'etcd3', 'ratio', 'aim')
  for (const [index, { title, aim }] of rows.entries()) {
    const ratio = ratioOf(own[index], direct)
    const rates = [own[index], direct].map((laps) => `${round(median(laps))} /s`)
    print([title, ...rates, withRange(ratio), `at least ${aim}`], ratio.middle >= aim)
  }
}

/** Each engine has one copy, so each syncs a write once. Another member calls. */
async function engines() {
  const names = [...ENGINES, 'PostgreSQL']
  const callers = []
  for (const name of names) {
    const { seeds } = await start(await newPlace(name, { size: 1 }))
    callers.push(await start({ seeds }))
    await callers.at(-1).ask('seed')
  }
  printHead('', ...names, 'PostgreSQL over etcd', 'aim')
  for (const operation of ['put', 'get'])
    for (const inFlight of [100, 1]) {
      const rateOf =
        ({ ask }) =>
        async (length) => {
          const startedAt = performance.now()
          const count = await ask('repeat', { operation, inFlight, ms: (length * LAP_MS) / 2 })
          return (1000 * count) / (performance.now() - startedAt)
        }
      const laps = await inTurns(callers.map(rateOf))
      const ratio = ratioOf(laps[2], laps[1])
      const hasAim = operation === 'put' && inFlight === 100
      const cells = [...laps.map((rates) => `${round(median(rates))} /s`), withRange(ratio)]
      print(
        [`${operation}, ${inFlight} in flight`, ...cells, hasAim ? 'at least 2' : ''],
        !hasAim || ratio.middle >= 2,
      )
    }
}

/** The median of some handovers, in which the two take turns. */
async function handover(pair, count) {
  const times = []
  let [holder, waiter] = pair
  await holder.ask('acquire', { ttl: 10_000 })
  while (times.length < count) {
    const acquired = waiter.ask('acquire', { ttl: 10_000 })
    // The random part keeps a release from falling into step with an engine that polls.
    await sleep(SETTLE_MS * (1 + Math.random() / 2))
    const releasedAt = await holder.ask('release')
    times.push((await acquired) - releasedAt)
    ;[holder, waiter] = [waiter, holder]
  }
  await holder.ask('release')
  return median(times)
}

async function locks() {
  const places = { embedded: await newPlace('embedded'), etcd: await newPlace('etcd') }
  const pairOf = (options) => Promise.all([start(options), start(options)])
  const rows = []
  for (const engine of ENGINES) {
    const first = await start(places[engine])
    const { seeds } = first
    rows.push({
      title: `${engine}, two serving members`,
      pair: [first, await start({ ...places[engine], seeds })],
    })
    rows.push({ title: `${engine}, two other members`, pair: await pairOf({ seeds }) })
  }
  const pairs = [await pairOf({ ...places.etcd, isDirect: true }), ...rows.map(({ pair }) => pair)]
  const [direct, ...own] = await inTurns(
    pairs.map((pair) => (length) => handover(pair, length * HANDOVERS_IN_LAP)),
  )
  printHead('from a release to the waiter', 'zmqnet', 'etcd3', 'ratio', 'aim')
  for (const [index, { title }] of rows.entries()) {
    const ratio = ratioOf(direct, own[index])
    const times = [own[index], direct].map((laps) => `${round(median(laps))} ms`)
    print([title, ...times, withRange(ratio), 'at least 1'], ratio.middle >= 1)
  }
}

async function killed() {
  printHead(`from a kill to the waiter, ttl ${round(KILLED_TTL_MS)} ms`, 'median', 'longest', 'aim')
  for (const engine of ENGINES) {
    const place = await newPlace(engine)
    const { seeds } = await start(place)
    const waiter = await start({ seeds })
    const times = []
    while (times.length < KILLS) {
      // A holder that serves takes its own watch of the locks with it. It dies with its whole ttl left.
      const holder = await start({ ...place, seeds })
      await holder.ask('acquire', { ttl: KILLED_TTL_MS })
      const acquired = waiter.ask('acquire', { ttl: KILLED_TTL_MS })
      const killedAt = Number(process.hrtime.bigint()) / 1e6
      await holder.kill()
      times.push((await acquired) - killedAt)
      await waiter.ask('release')
    }
    const [longest, aim] = [Math.max(...times), KILLED_TTL_MS + 1000]
    print(
      [engine, `${round(median(times))} ms`, `${round(longest)} ms`, `at most ${round(aim)} ms`],
      longest <= aim,
    )
  }
}

async function keys() {
  printHead('a get, among', '100,000 keys', '1,000,000 keys', 'ratio', 'aim')
  for (const engine of ENGINES) {
    const measures = []
    for (const keys of [100_000, 1_000_000]) {
      const worker = await start(await newPlace(engine))
      await worker.ask('fill', { keys })
      measures.push((length) => worker.ask('get', { ms: (length * LAP_MS) / 2, keys }))
    }
    const [few, many] = await inTurns(measures)
    const ratio = ratioOf(many, few)
    const times = [few, many].map((laps) => `${round(median(laps))} ms`)
    print([engine, ...times, withRange(ratio), 'at most 2'], ratio.middle <= 2)
  }
}

async function expiry() {
  printHead('100,000 keys that expire together', 'gone after', 'longest other write')
  for (const engine of ENGINES) {
    const worker = await start(await newPlace(engine))
    const fillMs = engine === 'etcd' ? 60_000 : 15_000
    const { ms, longestMs } = await worker.ask('expire', { keys: 100_000, fillMs })
    print([engine, `${round(ms)} ms`, `${round(longestMs)} ms`], ms < 60_000)
  }
}

async function against() {
  printHead('writes in a second', 'this', 'other', 'ratio')
  for (const engine of ENGINES) {
    const workers = []
    for (const root of ['..', resolve(process.env.AGAINST)])
      workers.push(await start({ ...(await newPlace(engine)), root }))
    for (const order of [{ inFlight: 100 }, { inFlight: 1 }, { inFlight: 1, isUpdate: true }]) {
      const laps = await inTurns(
        workers.map((worker) => (length) => worker.ask('write', { ms: (length * LAP_MS) / 2, ...order })),
      )
      const title = `${engine}, ${order.isUpdate ? 'update' : 'put'}, ${order.inFlight} in flight`
      print([title, ...laps.map((rates) => round(median(rates))), withRange(ratioOf(...laps))])
    }
  }
}

const PARTS = { costs, writes, engines, locks, killed, keys, expiry, ...(process.env.AGAINST && { against }) }
const asked = process.argv.slice(2)
const needsEtcd = asked.length === 0 || asked.some((part) => part !== 'costs')
const needsPostgres = asked.length === 0 || asked.includes('engines')
const lacksServer = (needsEtcd && !hasEtcd) || (needsPostgres && !hasPostgres)
if (lacksServer || asked.some((part) => !Object.hasOwn(PARTS, part))) {
  console.error(`Usage: node bench/store.js [${Object.keys(PARTS).join('] [')}]`)
  console.error('All parts but costs need etcd and etcdctl, and engines also needs PostgreSQL.')
  process.exit(2)
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
for (const part of asked.length > 0 ? asked : Object.keys(PARTS)) {
  try {
    await PARTS[part]()
  } finally {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  }
  console.log()
}
