/**
 * `zmqnet cluster` and `npm start` with real processes: all start and see each other, and all end together.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { planCluster } from '../../src/cli/cluster/processes.ts'
import { Authority } from '../../src/keys/authority.ts'
import { hasEvent, programPath } from '../cli/processes.ts'
import { Running, startProgram } from '../support/child.ts'
import { freePorts } from '../support/mesh.ts'

const NAMES = ['alpha', 'bravo', 'charlie']
/** The scripts end their nodes at SIGTERM. */
const SCRIPT = { cwd: '.', killSignal: 'SIGTERM', deadlineMs: 120_000 } as const

interface Event {
  readonly event: string
  readonly node?: string
  readonly pid?: number
  readonly code?: number | null
  readonly signal?: string | null
  readonly expected?: boolean
}

/** The path of a peers file with three ports that were free just now. */
async function peersFile(t: ExecutionContext, { more = [], network } = {}): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-cluster-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const ports = await freePorts(NAMES.length)
  const peers = NAMES.map((name, index) => ({ name, ip_address: '127.0.0.1', port: ports[index] }))
  const path = join(folder, 'peers.json')
  writeFileSync(path, JSON.stringify({ tick: '100ms', network, peers: [...peers, ...more] }))
  return path
}

/** A running scripts/cluster, with what it told so far. */
class Run extends Running {
  constructor(t: ExecutionContext, path: string, ...args: readonly string[]) {
    const options = { ...SCRIPT, env: { PEERS_PATH: path }, deadlineMs: 20_000 }
    super(process.execPath, ['scripts/cluster', '--json', '--quiet', ...args], options)
    t.teardown(() => this.end())
  }

  get events(): Event[] {
    return this.lines.map((line) => JSON.parse(line))
  }

  /** How each node ended, by name. */
  exits(): Record<string, string> {
    const exits = this.events.filter(({ event }) => event === 'exited')
    return Object.fromEntries(
      exits.map(({ node, code, signal, expected }) => [node, `${code ?? signal} ${expected}`]),
    )
  }
}

/** Runs scripts/start.js to its end, with a peers file of its own. */
async function startOnce(t: ExecutionContext, variables: NodeJS.ProcessEnv, ...args: readonly string[]) {
  const path = await peersFile(t, { network: variables.NETWORK })
  const env = { ...variables, PEERS_PATH: path, NO_COLOR: '1' }
  const child = startProgram(t, process.execPath, ['scripts/start.js', ...args], { ...SCRIPT, env })
  const { code } = await child.ended()
  return { out: child.output, code }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

test.serial('cluster starts all nodes, reports ready, and stops them all on one SIGTERM', async (t) => {
  const path = await peersFile(t)
  const run = new Run(t, path, '--ready')
  await run.until(hasEvent('ready'), 'ready')
  const pids = run.events.flatMap(({ event, pid }) =>
    event === 'listening' && pid !== undefined ? [pid] : [],
  )
  t.is(pids.length, 3)
  t.true(pids.every(isAlive))
  t.is((await run.end('SIGTERM')).code, 0, run.err)
  t.deepEqual(run.exits(), { alpha: '0 true', bravo: '0 true', charlie: '0 true' })
  t.false(pids.some(isAlive))
})

test.serial('cluster --ready checks the nodes of a secure mesh with a client invitation', async (t) => {
  const path = await peersFile(t)
  const { peers } = JSON.parse(readFileSync(path, 'utf8'))
  const authority = Authority.create('zmqnet')
  const shared = authority.invite('*', { address: `127.0.0.1:${peers[0].port}` }).line
  const [key] = authority.seeds[0].split('@')
  const keyed = peers.map(({ name, port }) => ({ name, address: `${key}@127.0.0.1:${port}` }))
  writeFileSync(path, JSON.stringify({ peers: keyed }))
  const client = authority.invite('ops', { client: true }).line
  const run = new Run(t, path, '--ready', '--invite', client, '--', '--invite', shared)
  await run.until(hasEvent('ready'), 'ready')
  t.is((await run.end('SIGTERM')).code, 0, run.err)
})

test.serial(
  'npm start demonstrates a broadcast, and a node that joins by a seed and then leaves',
  async (t) => {
    const { out, code } = await startOnce(t, {}, '--once')
    t.is(code, 0, out)
    t.regex(out, /bravo passed it on to 2 of 2 peers/)
    t.regex(out, /3 of 3 nodes answered, and all see each other/)
    t.regex(out, /serve -n newcomer --seed 127\.0\.0\.1:\d+\n/)
    t.regex(out, /newcomer passed it on to 3 of 3 peers/)
    t.regex(out, /newcomer has left, and nobody expects it any more\n$/)
    t.notRegex(out, /keeps running/)
  },
)

test.serial(
  'the extra node of npm start leaves gracefully even if every signal kills at once, as on Windows',
  async (t) => {
    const windows = `import { ChildProcess } from 'node:child_process'
    const { kill } = ChildProcess.prototype
    ChildProcess.prototype.kill = function () { return kill.call(this, 'SIGKILL') }`
    const NODE_OPTIONS = `--import data:text/javascript;base64,${btoa(windows)}`
    const { out, code } = await startOnce(t, { NODE_OPTIONS }, '--once')
    t.is(code, 0, out)
    t.regex(out, /newcomer has left/)
  },
)

test.serial('npm start names a node that does not listen within 90 s, and exits with 3', async (t) => {
  // Alpha never loads, and the script's timers run 100 times as fast.
  const slow = `import { syncBuiltinESMExports } from 'node:module'
    import timers from 'node:timers/promises'
    if (process.argv.includes('alpha')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000)
    const { setTimeout } = timers
    timers.setTimeout = (ms, ...rest) => setTimeout(ms / 100, ...rest)
    syncBuiltinESMExports()`
  const NODE_OPTIONS = `--import data:text/javascript;base64,${btoa(slow)}`
  const { out, code } = await startOnce(t, { NODE_OPTIONS }, '--once')
  t.is(code, 3, out)
  t.regex(out, /^alpha does not listen after 90 s/m)
})

test.serial('npm start works on direct sockets with native add-ons disabled', async (t) => {
  const variables = { ZMQNET_SOCKETS: 'direct', NODE_OPTIONS: '--no-addons' }
  const { out, code } = await startOnce(t, variables, '--once')
  t.is(code, 0, out)
  t.regex(out, /3 of 3 nodes answered, and all see each other/)
  t.regex(out, /newcomer passed it on to 3 of 3 peers/)
})

test.serial(
  'npm start without a terminal first prints that it keeps running, and suggests --once',
  async (t) => {
    const env = { PEERS_PATH: await peersFile(t) }
    const run = startProgram(t, process.execPath, ['scripts/start.js'], { env, cwd: '.' })
    await run
      .until((out) => out.includes('Ctrl-C stops it'), 'end of the demonstration')
      .finally(() => run.kill('SIGTERM'))
    const { code, out } = await run.ended()
    t.is(code, 0)
    t.regex(out, /^This keeps running .* npm start -- --once\n/)
  },
)

test.serial(
  'npm start -- --secure demonstrates invited nodes, a refused peer and a revocation, and leaves no file',
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'zmqnet-start-'))
    t.teardown(() => rmSync(folder, { recursive: true, force: true }))
    // From 22.1 on, Node.js would keep its compile cache there.
    const variables = { TMPDIR: folder, NODE_DISABLE_COMPILE_CACHE: '1' }
    const { out, code } = await startOnce(t, variables, '--secure', '--once')
    t.is(code, 0, out)
    // The system could give a higher port to another program before alpha starts.
    t.true(Number(/--address 127.0.0.1:(\d+)/.exec(out)?.[1]) < 32_768)
    t.regex(out, /passed it on to 2 of 2 peers/)
    t.regex(out, /mallory.*\n(.*\n)*Cannot /)
    t.regex(out, /charlie is out/)
    t.deepEqual(readdirSync(folder), [])
  },
)

test.serial(
  'cluster exits with 2 and a clear message for a missing peers file or an unknown option',
  async (t) => {
    const wrong = new Run(t, 'no-such-file.json')
    t.is((await wrong.ended()).code, 2)
    t.regex(wrong.err, /^cluster: The peers file "no-such-file\.json" does not exist; looked in /)
    const option = new Run(t, 'peers.json', '--fast')
    t.is((await option.ended()).code, 2)
    t.regex(option.out, /Unknown argument: fast; options of serve go after --/)
  },
)

test.serial('npm start works with another network name', async (t) => {
  const { out, code } = await startOnce(t, { NETWORK: 'farm' }, '--once')
  t.is(code, 0, out)
  t.regex(out, /--network farm\n(.*\n)*newcomer passed it on to 3 of 3 peers/)
})

test.serial('planCluster selects only the nodes whose address is on this machine', async (t) => {
  // The file is only planned, so nothing dials this address, which is reserved for documentation.
  const more = [{ name: 'delta', ip_address: '192.0.2.1', port: 7001 }]
  t.deepEqual((await planCluster(await peersFile(t, { more }))).names, NAMES)
})

test.serial(
  'examples/cluster.sh starts a cluster, sends, kills a node, sees it missing and stops',
  async (t) => {
    const cwd = dirname(await peersFile(t))
    symlinkSync(programPath, join(cwd, 'zmqnet'))
    const env = { PATH: `${cwd}:${dirname(process.execPath)}:${process.env.PATH}` }
    const script = startProgram(t, 'sh', [resolve('examples/cluster.sh')], { ...SCRIPT, cwd, env })
    const { code, out, err } = await script.ended()
    t.is(code, 0, out + err)
    t.regex(
      out,
      /all see each other\n\{"ok":true.*\n\{"ok":false.*"missing":\[\{"peer":"charlie".*\nexit code 4\n$/,
    )
    const events = readFileSync(join(cwd, 'events.jsonl'), 'utf8')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    const namesOf = (isWanted) =>
      events
        .filter(isWanted)
        .map(({ node }) => node)
        .sort()
    t.deepEqual(
      namesOf(({ text }) => text === 'to all three'),
      NAMES,
    )
    t.deepEqual(
      namesOf(({ event }) => event === 'closed'),
      ['alpha', 'bravo'],
    )
  },
)
