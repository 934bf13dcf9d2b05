/**
 * The first thing that anybody runs: `npm start`. It starts the nodes of ./peers.json (or PEERS_PATH) as
 * processes, waits until each sees the others alive, sends a message through one of them as a client would,
 * and shows who acked and how every node sees every other. Then a node that is not in the file joins and
 * leaves. The cluster keeps running until Ctrl-C.
 *
 * `npm start -- --once` stops after that, and exits with 0 only if every expected peer acked. `npm start --
 * --secure` runs another cluster, whose nodes have nothing but an invitation (start-secure.js).
 */

import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { describeExit } from '../dist/src/cli/cluster/node-process.js'
import { painter, prefixedLog } from '../dist/src/cli/cluster/prefixed-log.js'
import {
  before,
  Cluster,
  ClusterError,
  planCluster,
  STEP_TIMEOUT_MS,
  STOPPED,
  tooSlow,
} from '../dist/src/cli/cluster/processes.js'
import { StopSignals } from '../dist/src/node/runtime/stop-signals.js'
import { startSecure } from './start-secure.js'

const PROGRAM = fileURLToPath(new URL('../bin/zmqnet.js', import.meta.url))
const GIVEN_PATH = process.env.PEERS_PATH || './peers.json'
const TEXT = 'this is a test message'
/** The node that joins and leaves. */
const NEWCOMER = 'newcomer'
const STOP_AT_DISCONNECT = fileURLToPath(new URL('./stop-at-disconnect.js', import.meta.url))

const paint = painter(process.stdout)
// Reading these certificates costs a tenth of a second at each start, and no node here needs them.
delete process.env.NODE_EXTRA_CA_CERTS

const options = process.argv.slice(2)
if (options.some((option) => option !== '--once' && option !== '--secure')) {
  say('Usage: npm start [-- --once] [--secure]')
  process.exitCode = 2
} else {
  try {
    const once = options.includes('--once')
    if (!once && !process.stdout.isTTY)
      say('This keeps running until it is stopped. To end after the demonstration: npm start -- --once')
    process.exitCode = options.includes('--secure') ? await startSecure(once) : await main(GIVEN_PATH, once)
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exitCode = error.exitCode
  }
}

async function main(peersPath, once) {
  const startedAt = performance.now()
  // What the nodes log while they start is of interest only if something goes wrong; afterwards it is the
  // show.
  let write = () => undefined
  const plan = await planCluster(peersPath)
  const { names } = plan
  const news = new EventEmitter()
  let isUp = false
  say(`Starting ${listOf(names)} from ${peersPath}`)
  const cluster = new Cluster(plan, [PROGRAM], {
    log: (name, line) => write(name, line),
    event: (name, { event, member }) => member === NEWCOMER && news.emit(event, name),
    // A node that cannot even start is told about by the error that ends everything.
    exit: (name, result) => result.expected || !isUp || say(paint('red', describeExit(name, result))),
  })
  stopOnSignals(cluster)
  await cluster.listening()
  isUp = true
  for (const { name, address, pid } of cluster.members) {
    say(`  ${paint('bold', name.padEnd(longest(names)))}  ${address}  ${paint('dim', `process ${pid}`)}`)
  }
  try {
    await cluster.ready(STEP_TIMEOUT_MS)
    say(`All see each other alive, ${Math.round(performance.now() - startedAt)} ms after the start`)
    const target = names.includes('bravo') ? 'bravo' : names[0]
    let sent = await zmqnet(peersPath, 'send', '-n', target, TEXT)
    if (!cluster.isStopping) await zmqnet(peersPath, 'status')
    if (!cluster.isStopping) sent ||= await showNewcomer(cluster, plan, news)
    if (cluster.isStopping) return STOPPED
    if (once) return sent
    say('')
    say('The cluster runs on, and its log follows. Send more from another terminal, such as:')
    say(paint('bold', `  npx zmqnet send -n ${target} "hello"`))
    say('Ctrl-C stops it.')
    say('')
    write = prefixedLog(names, process.stdout)
    const results = await cluster.ended
    return results.every((result) => result.expected) ? 0 : 1
  } finally {
    await cluster.stop()
  }
}

/** Stops the cluster at the first signal, and kills it at the second. */
function stopOnSignals(cluster) {
  const signals = new StopSignals()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      const meaning = signals.classify(signal)
      if (meaning === 'duplicate') return
      say(meaning === 'force' ? `Killing what is left (${signal} again)` : `Stopping all nodes (${signal})`)
      if (meaning === 'force') cluster.kill()
      else void cluster.stop()
    })
  }
}

/**
 * A node that is not in the peers file joins by the address of one member, and leaves. Gives the exit code.
 */
async function showNewcomer(cluster, { path: peersPath, peers, names }, news) {
  const [{ address }] = cluster.members
  say(`\nThe address of one member is enough to join. The peers file does not have ${NEWCOMER}:`)
  const how = { stdio: ['ignore', 'ignore', 'ignore', 'ipc'], program: STOP_AT_DISCONNECT }
  const network = (peers.network ?? 'zmqnet') === 'zmqnet' ? [] : ['--network', peers.network]
  const serve = run(['serve', '-n', NEWCOMER, '--seed', address, ...network], how)
  const fail = (what) => {
    throw new ClusterError(`${NEWCOMER} ${what}`, 3)
  }
  const ended = once(serve, 'exit').then(([code]) => fail(`ended with code ${code}`))
  const inTime = async (fault, ...ends) =>
    (await before(Promise.race([...ends, cluster.ended]), STEP_TIMEOUT_MS)) ?? fail(tooSlow(fault))
  const heardByAll = (event) =>
    new Promise((resolve) => {
      const missing = new Set(names)
      news.on(event, (name) => missing.delete(name) && missing.size === 0 && resolve(true))
    })
  const forgotten = heardByAll('member:forgotten')
  try {
    await inTime('has not joined', heardByAll('member:joined'), ended)
    if (cluster.isStopping) return STOPPED
    const sent = await zmqnet(peersPath, 'send', '-n', NEWCOMER, 'hello from me')
    if (serve.connected) serve.disconnect()
    await inTime('has not left', forgotten)
    if (!cluster.isStopping) say(`\n${NEWCOMER} has left, and nobody expects it any more`)
    return sent
  } finally {
    serve.kill('SIGKILL')
  }
}

/** Runs the command as a person would, and gives its exit code. */
async function zmqnet(peersPath, ...args) {
  const child = run(args, { stdio: 'inherit', variables: { PEERS_PATH: peersPath } })
  return await new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('exit', (code) => resolve(code ?? STOPPED))
  })
}

/** Prints a command line and starts it. */
function run(args, { stdio, variables = {}, program = PROGRAM }) {
  say('')
  say(paint('dim', `$ zmqnet ${args.map((arg) => (arg.includes(' ') ? `"${arg}"` : arg)).join(' ')}`))
  const { PEERS_PATH, ...env } = process.env
  return spawn(process.execPath, [program, ...args], { env: { ...env, ...variables }, stdio })
}

function listOf(names) {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

function longest(names) {
  return Math.max(...names.map((name) => name.length))
}

function say(text) {
  process.stdout.write(`${text}\n`)
}
