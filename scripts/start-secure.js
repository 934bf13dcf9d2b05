/**
 * `npm start -- --secure`: a secure mesh whose nodes have nothing but an invitation. It shows three nodes
 * that find each other, a stranger that cannot get in, and a member that is revoked. All files are in a
 * folder that goes at the end.
 */

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { painter } from '../dist/src/cli/cluster/prefixed-log.js'
import { ClusterError, STEP_TIMEOUT_MS, tooSlow } from '../dist/src/cli/cluster/processes.js'
import { freePort } from '../examples/free-port.js'

const PROGRAM = fileURLToPath(new URL('../bin/zmqnet.js', import.meta.url))
const NAMES = ['alpha', 'bravo', 'charlie']
/** The stranger waits for its whole timeout. A slow device needs a longer one to get to the handshake. */
const STRANGER_TIMEOUTS = ['500ms', '5s', '30s']
/** On a slow or busy device, a secure connection can take longer than the default timeout. */
const TIMEOUT = ['-t', '30s']
/** The exit code when a signal came before the work was done. */
const STOPPED = 130

const paint = painter(process.stdout)

/** Shows everything. With `once`, it ends then, else at Ctrl-C. Returns the exit code. */
export async function startSecure(once) {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-secure-'))
  const nodes = []
  // However this process ends, neither the nodes nor the secrets stay behind.
  process.once('exit', () => {
    for (const { child } of nodes) child.kill('SIGKILL')
    // Windows keeps the folder until the processes that work in it have gone.
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  const stopped = new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => resolve(STOPPED))
  })
  try {
    const code = await Promise.race([show(folder, nodes), stopped])
    if (code !== 0 || once) return code
    say('\nThe mesh runs on. Ctrl-C stops it.')
    await stopped
    return 0
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
  }
}

async function show(folder, nodes) {
  const run = async (...args) => await zmqnet(folder, args)
  say('One authority invites everybody. Each invitation is one line of text, and a node needs nothing else.')
  await run('keys', 'authority', '--network', 'demo')
  const address = `127.0.0.1:${await freePort()}`
  for (const name of NAMES) {
    const more = name === 'alpha' ? ['--address', address] : []
    writeFileSync(join(folder, `${name}.invite`), await run('keys', 'invite', name, ...more), { mode: 0o600 })
  }
  writeFileSync(join(folder, 'ops.invite'), await run('keys', 'invite', 'ops', '--client'), { mode: 0o600 })
  for (const name of NAMES) nodes.push(serve(folder, name))
  const [alpha, bravo] = nodes
  const failures = nodes.map(({ failed }) => failed)
  for (const node of nodes)
    for (const peer of NAMES)
      if (peer !== node.name) await Promise.race([node.until('peer:alive', peer), ...failures])
  say('\nThe three nodes have found each other. A client sends a message:')
  const { address: seed } = await alpha.until('listening')
  await run('send', '--seed', seed, '--invite', 'ops.invite', ...TIMEOUT, 'this is a test message')

  say(
    '\nA stranger has an invitation to a mesh with the same name, from another authority. It cannot get in:',
  )
  await run('keys', 'authority', '--network', 'demo', '--authority', 'stranger.authority')
  const mallory = await run('keys', 'invite', 'mallory', '--client', '--authority', 'stranger.authority')
  writeFileSync(join(folder, 'mallory.invite'), mallory, { mode: 0o600 })
  for (const timeout of STRANGER_TIMEOUTS)
    if (alpha.find('security:refused') === undefined)
      await run('status', '--seed', seed, '--invite', 'mallory.invite', '-t', timeout).catch(() => {})
  await alpha.until('security:refused')

  say('\nCharlie is revoked. From now on, nobody admits it:')
  await run('keys', 'revoke', 'charlie', ...TIMEOUT)
  await bravo.until('link:down', 'charlie')
  await run('status', '--seed', seed, '--invite', 'ops.invite', ...TIMEOUT)
  return 0
}

/** Runs a command as a person would. Returns what it prints; an invitation is not shown. */
async function zmqnet(folder, args) {
  const isSecret = args[0] === 'keys' && args[1] === 'invite'
  const file = isSecret ? ` > ${args[2]}.invite` : ''
  say(paint('dim', `$ zmqnet ${args.map((arg) => (arg.includes(' ') ? `"${arg}"` : arg)).join(' ')}${file}`))
  const child = spawn(process.execPath, [PROGRAM, ...args], { cwd: folder, env: environment() })
  let out = ''
  let err = ''
  child.stdout.on('data', (text) => (out += String(text)))
  child.stderr.on('data', (text) => (err += String(text)))
  const code = await new Promise((resolve) => child.once('close', resolve))
  if (!isSecret) process.stdout.write(`${out}${err}`)
  if (code !== 0 && args[1] !== 'revoke')
    throw new ClusterError(`zmqnet ${args[0]} ended with ${code}: ${err}`, 1)
  return out
}

/** Starts a node that has only its invitation. */
function serve(folder, name) {
  say(paint('dim', `$ ZMQNET_INVITE=${name}.invite zmqnet serve &`))
  const env = { ...environment(), ZMQNET_INVITE: `${name}.invite`, ZMQNET_STATE_DIR: 'state' }
  const child = spawn(process.execPath, [PROGRAM, 'serve', '--json'], { cwd: folder, env })
  const events = []
  let check = () => undefined
  createInterface({ input: child.stdout }).on('line', (line) => {
    events.push(JSON.parse(line))
    check()
  })
  child.stderr.resume()
  const closed = new Promise((resolve) => child.once('close', resolve))
  const failed = closed.then((code) => {
    throw new ClusterError(`${name} ended with ${code}: ${JSON.stringify(events.at(-1))}`, 1)
  })
  failed.catch(() => {})
  const stop = async () => {
    child.kill('SIGTERM')
    await closed
  }
  const find = (event, peer) =>
    events.find((each) => each.event === event && (peer === undefined || each.peer === peer))
  /** Waits for an event, of a peer if one is given. */
  const until = (event, peer) =>
    new Promise((resolve, reject) => {
      const fault = `${name} has not reported ${event}${peer === undefined ? '' : ` of ${peer}`}`
      const timer = setTimeout(() => reject(new ClusterError(tooSlow(fault), 3)), STEP_TIMEOUT_MS)
      failed.catch((error) => {
        clearTimeout(timer)
        reject(error)
      })
      check = () => {
        const found = find(event, peer)
        if (found === undefined) return
        clearTimeout(timer)
        resolve(found)
      }
      check()
    })
  return { name, child, find, until, stop, failed }
}

/** Without what could change the mesh that is shown. */
function environment() {
  const { ZMQNET_INVITE, PEERS_PATH, NODE_EXTRA_CA_CERTS, ...env } = process.env
  return env
}

function say(text) {
  process.stdout.write(`${text}\n`)
}
