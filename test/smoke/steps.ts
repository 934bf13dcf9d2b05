/**
 * The steps of the smoke test. They run on the Node.js of this machine, in a folder that systems.ts has set
 * up, and start the emulated one. Each prints a line that begins with `ok` or `FAILED`. All deadlines are
 * long, because an emulator is slow.
 */

import assert from 'node:assert/strict'
import { truncateSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { Authority, createNode } from '../../src/index.ts'
import { type Running, type StartOptions, startProgram } from '../support/child.ts'
import { CHECKOUT, EMULATED_NODE, SYSTEMS } from './systems.ts'

const ZMQNET = 'bin/zmqnet.js'
const LONG_MS = 300_000
const PATIENT = { wait: LONG_MS, deadline: LONG_MS, idempotent: true }
const ALL = Object.keys(SYSTEMS)
const WINDOWS = ['windows']
const WITH_MAIN_JOB = ['windows', 'bun', 'deno']
const ARM = ['arm64', 'armhf']
/** ZeroMQ has no binary for 32-bit ARM. */
const WITH_LIBZMQ = ['windows', 'arm64']

const [system] = process.argv.slice(2)
const teardowns: (() => unknown)[] = []

async function step(title: string, systems: string[], work: () => Promise<unknown>): Promise<void> {
  if (!systems.includes(system)) return
  const startedAt = performance.now()
  try {
    await work()
    console.log(`ok ${title} (${Math.round((performance.now() - startedAt) / 1000)} s)`)
  } catch (error) {
    console.log(`FAILED ${title}\n${String(error.stack).replace(/^/gm, '    ')}`)
  }
  for (const teardown of teardowns.splice(0)) await teardown()
}

/** Starts the emulated Node.js, until the end of the step. */
function start(argv: string[], options?: StartOptions): Running {
  const cleanup = { teardown: (clean) => teardowns.push(clean) }
  return startProgram(cleanup, resolve(EMULATED_NODE), argv, { cwd: '.', deadlineMs: LONG_MS, ...options })
}

/** Waits for the end of a process with this exit code, and gives its stdout. */
async function outputOf(running: Running, code = 0): Promise<string> {
  const ended = await running.ended()
  assert.equal(ended.code, code, `It ended with ${ended.signal ?? ended.code}:\n${running.output}`)
  return ended.out.trim()
}

function untilItSays(running: Running, text: string): Promise<unknown> {
  return running.until(() => running.output.includes(text), `"${text}"`)
}

function zmqnet(...argv: string[]): Running {
  return start([ZMQNET, ...argv])
}

function program(text: string): Running {
  writeFileSync('program.mjs', `import { createNode } from 'zmqnet'\n${text}`)
  return start(['program.mjs'])
}

/** A node on the Node.js of this machine, until the end of the step. */
async function nativeNode(options) {
  const node = await createNode(options)
  teardowns.push(() => node.close())
  return node
}

/** An emulated node and a native one call each other, with a body of 1 MiB. */
async function mixedMesh(emulated, native): Promise<void> {
  const other = program(`const node = await createNode(${JSON.stringify(emulated)})
    node.handle('echo', async (bytes) => [await node.call('name', 1, ${JSON.stringify(PATIENT)}), bytes])
    node.handle('system', () => process.platform + ' ' + process.arch)
    process.once('SIGINT', () => node.close())
    console.log('listens')`)
  await untilItSays(other, 'listens')
  const node = await nativeNode(native)
  node.handle('name', () => 'native')
  const bytes = Buffer.alloc(2 ** 20, 'abc')
  const [name, echo] = await node.call('echo', bytes, PATIENT)
  assert.equal(name, 'native')
  assert.ok(bytes.equals(echo))
  assert.equal(await node.call('system', 1, PATIENT), `${SYSTEMS[system].os} ${SYSTEMS[system].cpu}`)
  await interrupt(other)
}

/** Wine turns SIGINT into Ctrl-C. */
async function interrupt(running: Running): Promise<void> {
  running.kill('SIGINT')
  await outputOf(running)
}

async function handleEchoes(command: string[]): Promise<void> {
  writeFileSync('echo.cjs', 'process.stdin.pipe(process.stdout)')
  const worker = zmqnet('handle', 'echo', '-n', 'echo', '--bind', '127.0.0.1:26605', '--', ...command)
  await untilItSays(worker, 'listens')
  const node = await nativeNode({ bind: '127.0.0.1:26606', seeds: ['127.0.0.1:26605'] })
  assert.equal(await node.call('echo', 'grüße', PATIENT), 'grüße')
  await interrupt(worker)
}

async function locked(command: string[]): Promise<Running> {
  const address = '127.0.0.1:26607'
  await nativeNode({ name: 'locks', bind: address, store: { dir: 'locks' } })
  return zmqnet('lock', 'migrate', '--seed', address, '--ttl', '2m', '-t', '2m', '--', ...command)
}

await step('a plain mesh with a native node', ALL, async () => {
  const peers = {
    peers: ['there', 'here'].map((name, at) => ({ name, address: `127.0.0.1:${26_600 + at}` })),
  }
  // Without the option, a node whose add-on does not load takes direct sockets.
  const sockets = WITH_LIBZMQ.includes(system) ? 'libzmq' : undefined
  await mixedMesh({ name: 'there', peers, sockets }, { name: 'here', peers })
})

await step('keys, an invitation in UTF-16, and a secure mesh with a native node', WITH_LIBZMQ, async () => {
  await outputOf(zmqnet('keys', 'authority', '--network', 'farm'))
  const hub = await outputOf(zmqnet('keys', 'invite', 'hub', '--address', '127.0.0.1:26602'))
  // Windows PowerShell writes a redirected output in this form.
  writeFileSync('hub.invite', `\ufeff${hub}\r\n`, { encoding: 'utf16le', mode: 0o600 })
  const jobs = await outputOf(zmqnet('keys', 'invite', 'jobs'))
  await mixedMesh({ invite: 'hub.invite' }, { invite: jobs, bind: '127.0.0.1:26603' })
})

await step('a secure mesh of direct sockets with a native node on libzmq', ALL, async () => {
  const authority = Authority.create('direct')
  const { line: invite } = authority.invite('there', { address: '127.0.0.1:26608' })
  await mixedMesh(
    { invite, sockets: 'direct' },
    { invite: authority.invite('here').line, bind: '127.0.0.1:26609' },
  )
})

// Windows gives the second node EACCES for the first port of its range.
await step('a node takes the next port beside one that listens on all addresses', WINDOWS, () =>
  outputOf(
    program(`const first = await createNode({ bind: '*:3264', insecure: true })
      try { await (await createNode({ network: 'hello' })).close() } finally { await first.close() }`),
  ),
)

await step('the embedded store and a retained value outlive their process', ARM, async () => {
  const head = `const node = await createNode({ name: 'keeper', bind: '127.0.0.1:26604', store: true })
    node.keepFor('#', { persist: true })`
  const close = `await node.close({ drain: ${LONG_MS} })`
  const writer = program(`${head}
    await node.store.put('large', Buffer.alloc(200_000, 4), { deadline: ${LONG_MS} })
    await node.publish('lamp', 'on', { retain: true, until: 'all' })
    ${close}`)
  await outputOf(writer)
  const reader = program(`${head}
    const { value } = await node.store.get('large', { deadline: ${LONG_MS} })
    console.log(value.length, value[0], JSON.stringify(await node.retained('lamp')))
    ${close}`)
  assert.match(await outputOf(reader), /^200000 4 .*"on"/m)
})

await step('the embedded store of a native node can be read', WINDOWS, async () => {
  const node = await nativeNode({ bind: '127.0.0.1:26604', store: { dir: 'native-store' } })
  await node.store.put('limit', 600, { deadline: LONG_MS })
  await node.close()
  // Under Wine, LMDB cannot write, nor map more bytes than its file has.
  for (const file of ['data.mdb', 'mutex.mdb']) truncateSync(`native-store/${file}`, 2 ** 24)
  assert.equal(await outputOf(zmqnet('store', 'get', 'limit', '--store', 'native-store', '-t', '2m')), '600')
})

await step('handle runs a program, and stops at Ctrl-C', ALL, () => handleEchoes(['node', 'echo.cjs']))

await step('handle runs a batch file', WINDOWS, async () => {
  writeFileSync('worker.cmd', '@node echo.cjs\r\n')
  await handleEchoes(['.\\worker.cmd'])
})

await step('lock passes on the exit code of its command', ALL, async () => {
  const holder = await locked(['node', '-p', 'process.exitCode = 7, process.env.ZMQNET_LOCK_NAME'])
  assert.match(await outputOf(holder, 7), /^migrate$/m)
})

await step('lock runs npm, which is a batch file', WINDOWS, async () => {
  assert.match(await outputOf(await locked(['npm', '--version'])), /^\d+\.\d+\.\d+$/m)
})

await step('the three nodes of the README pass on a message', WITH_MAIN_JOB, async () => {
  const command = (...argv) => start([ZMQNET, '-p', 'peers.json', ...argv], { cwd: CHECKOUT })
  const [alpha, bravo, charlie] = ['alpha', 'bravo', 'charlie'].map((name) => command('serve', '-n', name))
  for (const peer of ['alpha', 'charlie']) await untilItSays(bravo, `peer ${peer} is alive`)
  const sent = await outputOf(command('send', '-n', 'bravo', '-t', '1m', 'hello'))
  assert.match(sent, /bravo passed it on to 2 of 2 peers/)
  for (const node of [alpha, charlie]) await untilItSays(node, 'message from bravo: hello')
  await Promise.all([alpha, bravo, charlie].map(interrupt))
})

// Without npm, whose `prestart` must not get a chance to install for Windows into this checkout.
await step('the script of npm start -- --once', WITH_MAIN_JOB, async () => {
  const shown = await outputOf(start(['scripts/start.js', '--once'], { cwd: CHECKOUT }))
  assert.match(shown, /bravo passed it on to 2 of 2 peers/)
})

await step('the script of npm start -- --once --secure', WINDOWS, async () => {
  const shown = await outputOf(start(['scripts/start.js', '--once', '--secure'], { cwd: CHECKOUT }))
  assert.match(shown, /passed it on to 2 of 2 peers/)
})
