/**
 * What a script pays: one `zmqnet send`, from the start of its process to the end, and the first call of 1
 * MiB on a new link. Linux only.
 *
 *     node bench/command.js [--against DIR] [--laps 15]
 */

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { freePort } from '../examples/free-port.js'
import { shuffled } from './laps.js'
import { libraryOf } from './library.js'
import { wholeNumber } from './options.js'
import { buildsOf } from './sides.js'
import { Results } from './table.js'

/** Linux counts the time of ended children in ticks of 10 ms, so a lap takes the mean of several runs. */
const TICK_MS = 10
const RUNS_IN_LAP = 3
const TIME = { unit: 'ms', lessIsBetter: true }

/** `cutime` and `cstime` of proc(5). */
function childrenMs() {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  return (Number(fields[13]) + Number(fields[14])) * TICK_MS
}

const { values } = parseArgs({ options: { against: { type: 'string' }, laps: { type: 'string' } } })
const laps = wholeNumber('--laps', values.laps ?? '15')
const sides = buildsOf(values.against)
const folder = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
const peers = { peers: [{ name: 'alpha', address: `127.0.0.1:${await freePort()}` }] }
const file = join(folder, 'peers.json')
writeFileSync(file, JSON.stringify(peers))
const node = await (await libraryOf(sides[0])).createNode({ name: 'alpha', peers })

function send({ build }) {
  const args = [join(build, 'bin', 'zmqnet.js'), 'send', '-p', file, '-n', 'alpha', 'hello']
  return promisify(execFile)(process.execPath, args, { timeout: 20_000 })
}

/** Each build gets a node of its own, because the reply is large too. */
async function startEcho({ build }) {
  const address = `127.0.0.1:${await freePort()}`
  const args = [join(build, 'bin', 'zmqnet.js'), 'serve', '-n', 'echo', '--bind', address, '--seed', address]
  const child = spawn(process.execPath, args, { cwd: tmpdir(), stdio: ['ignore', 'pipe', 'ignore'] })
  process.on('exit', () => child.kill())
  await once(child.stdout, 'data', { signal: AbortSignal.timeout(20_000) })
  return address
}

async function timeFirstCall(side) {
  const client = await (await libraryOf(side)).connect({ seeds: [echoes.get(side)] })
  await client.ping()
  const since = performance.now()
  await client.call('zmqnet.echo', Buffer.alloc(2 ** 20))
  const ms = performance.now() - since
  await client.close()
  return ms
}

const echoes = new Map()
for (const side of sides) echoes.set(side, await startEcho(side))
// The first run fills the caches, and does not count.
for (const side of sides) await send(side)
const results = new Results(sides)
for (let lap = 0; lap < laps; lap += 1) {
  for (const side of shuffled(sides)) {
    const [beforeMs, since] = [childrenMs(), performance.now()]
    for (let run = 0; run < RUNS_IN_LAP; run += 1) await send(side)
    const ms = (childrenMs() - beforeMs) / RUNS_IN_LAP
    results.add('zmqnet send, CPU time', side, ms, TIME)
    results.add('zmqnet send, wall time', side, (performance.now() - since) / RUNS_IN_LAP, TIME)
    results.add('first call of 1 MiB', side, await timeFirstCall(side), TIME)
  }
}
console.log(`${results}`)
await node.close()
process.exit()
