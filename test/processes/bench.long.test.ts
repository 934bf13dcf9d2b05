/**
 * The benchmark uses the public API from plain JavaScript, so the compiler does not notice when it no longer
 * fits.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { runOk } from '../support/child.ts'
import { skip } from '../support/skip.ts'

const load = (file: string) => import(pathToFileURL(resolve('bench', file)).href)
const run = (file: string, ...args: string[]) =>
  runOk(process.execPath, [`bench/${file}`, ...args], { cwd: '.' })

test.serial('bench/main.js --against prints ratios when it compares a build with itself', async (t) => {
  const short = '--sets 1 --laps 1 --ms 20 --warm 1 --without direct'.split(' ')
  const { out } = await run(
    'main.js',
    '--against',
    process.cwd(),
    ...short,
    '--only',
    'request 64 B, 1 in flight',
  )
  t.regex(out, /\| request 64 B, 1 in flight +\| libzmq \| +[\d,.]+ \/s \| +\d+\.\d\d \(/)
  if (process.platform === 'linux') t.regex(out, /CPU time +\| libzmq \| +[\d,.]+ µs \| +\d+\.\d\d \(/)
})

test.serial(
  'bench/client-cost.js --against prints the CPU cost of clients and its ratio to another build',
  async (t) => {
    if (process.platform !== 'linux') return skip(t, 'only Linux shows the CPU time of another process')
    const short = '--clients 3 --idle-ms 40 --laps 1 --without NATS'.split(' ')
    const { out } = await run('client-cost.js', '--against', process.cwd(), ...short)
    t.regex(out, /\| an idle client with a subscription +\| this build \| +[\d,.]+ µs\/s \|/)
    t.regex(out, /\| a delivery, one at a time +\| this build \| +[\d,.]+ µs \| +\d+\.\d\d \(/)
  },
)

test.serial(
  'bench/groups.js prints its rates, and reports no lost message after a killed worker',
  async (t) => {
    const short = '--jobs 5 --messages 50 --laps 1 --kills 1'.split(' ')
    const without = ['libzmq', 'NATS', 'JetStream', 'Moleculer'].flatMap((side) => ['--without', side])
    const { out } = await run('groups.js', ...short, ...without)
    for (const side of ['direct', 'prefetch']) {
      t.regex(out, new RegExp(`Of the ideal rate of 203 /s: .*${side} [\\d.]+ %`))
      t.regex(out, new RegExp(`idle slots: .*${side} [\\d,.]+ ms`))
      t.regex(out, new RegExp(`\\| empty handlers[^]*?\\| +${side} +\\| +[\\d,.]+ /s \\|`))
      t.regex(out, new RegExp(`\\| ${side} \\| \\d+ \\| 0 \\| \\d+ \\| 0 \\| none \\|`))
    }
  },
)

test.serial(
  'bench/joining.js --sockets direct fails for a build that ignores the option and uses libzmq',
  async (t) => {
    if (process.platform !== 'linux') return skip(t, 'only Linux shows the threads of libzmq')
    const build = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
    t.teardown(() => rmSync(build, { recursive: true }))
    mkdirSync(join(build, 'dist', 'library'), { recursive: true })
    writeFileSync(join(build, 'package.json'), '{ "type": "module" }')
    const lines = [
      `import * as real from '${pathToFileURL('dist/library/index.js').href}'`,
      'export const createNode = ({ sockets, ...options }) => real.createNode(options)',
    ]
    writeFileSync(join(build, 'dist', 'library', 'index.js'), lines.join('\n'))
    const { err } = await t.throwsAsync<Error & { err: string }>(
      run('joining.js', '--build', build, '--sockets', 'direct', '1', '1'),
    )
    t.regex(err, /runs libzmq, although direct sockets were asked for/)
  },
)

test("the benchmark's measure() with a count sends exactly that many messages", async (t) => {
  const { measure } = await load('load.js')
  let operations = 0
  const operation = async () => {
    operations += 1
  }
  const { count } = await measure(operation, { inFlight: 3, batch: 10 }, { count: 100 })
  t.deepEqual([count, operations], [100, 10])
})

test("the benchmark's isWarm is true once two laps in a row were not clearly faster", async (t) => {
  const { isWarm } = await load('warm-up.js')
  const rates = [16, 12, 20, 24, 29, 30, 28]
  t.deepEqual(
    rates.map((_, at) => isWarm(rates.slice(0, at + 1))),
    [false, false, false, false, false, false, true],
  )
})

test("the benchmark's intervalOf takes the median's confidence interval from sign test ranks", async (t) => {
  const { intervalOf } = await load('table.js')
  const ranksOf = (length: number) =>
    Object.values(intervalOf(Array.from({ length }, (_, at) => length - at)))
  t.deepEqual([1, 6, 8, 9, 12, 30].map(ranksOf), [
    [1, 1, 1],
    [3.5, 1, 6],
    [4.5, 1, 8],
    [5, 2, 8],
    [6.5, 3, 10],
    [15.5, 10, 21],
  ])
})

test("the benchmark's compare pairs laps despite a missing one, and never picks the raw socket as best rival", async (t) => {
  const { compare, Results } = await load('table.js')
  const sides = [
    { name: 'libzmq', isOwn: true, laps: [1, 20, 300] },
    { name: 'direct', isOwn: true, laps: [4, 40, 600] },
    { name: 'raw', isFloor: true, laps: [900, 900, 900] },
    { name: 'slow', laps: [1, 1, 1] },
    { name: 'fast', laps: [Number.NaN, 40, 600] },
  ]
  const results = new Results(sides)
  for (const side of sides) for (const value of side.laps) results.add('row', side, value)
  t.like(compare(results.toJSON()), [
    { side: 'libzmq', best: { name: 'fast', middle: 0.5, lowest: 0.5, highest: 0.5 } },
    { side: 'direct', best: { name: 'fast', middle: 1, lowest: 1, highest: 1 } },
  ])
})

test("the benchmark's merge replaces all results of a remeasured row, and keeps the other rows", async (t) => {
  const { merge } = await load('record.js')
  const figure = (row: string, title: string) => ({ row, title })
  const [own, peer] = [{ name: 'libzmq' }, { name: 'NATS' }]
  const earlier = {
    sides: [own, peer],
    figures: [figure('a', 'rate'), figure('a', 'p50'), figure('b', 'rate')],
  }
  t.deepEqual(merge([earlier], [{ sides: [own], figures: [figure('a', 'new')] }]), [
    { sides: [own, peer], figures: [figure('b', 'rate'), figure('a', 'new')] },
  ])
})

test("the benchmark's oneWay waits in every lap until the server has received all messages", async (t) => {
  const { oneWay } = await load('load.js')
  let sent = 0
  let arrived = 0
  const send = () => {
    sent += 1
  }
  // One message arrives with each question.
  const askArrived = async () => {
    arrived = Math.min(arrived + 1, sent)
    return arrived
  }
  for (let lap = 1; lap <= 3; lap += 1) {
    const operation = await oneWay(send, askArrived, 10)
    await operation()
    t.is(arrived, 10 * lap)
  }
})
