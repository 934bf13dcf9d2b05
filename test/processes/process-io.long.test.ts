/**
 * The program as a process: signals, streams that end or fail, and its own end. It runs as it was compiled,
 * unlike in the other tests with processes, so that coverage counts it. Such a start is slow, so the tests are
 * serial.
 */

import { existsSync } from 'node:fs'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { Mesh, makeFolder } from '../cli/processes.ts'
import { probe, type Running, type StartOptions, startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'
import { skip } from '../support/skip.ts'

const MAIN = fileURLToPath(new URL('../../../bin/zmqnet.js', import.meta.url))

/** Starts the program, after `before` where something is to be prepared in its process. */
function start(
  t: ExecutionContext,
  argv: readonly string[],
  before = '',
  options: StartOptions = {},
): Running {
  const prepared = ['--import', `data:text/javascript,${encodeURIComponent(before)}`, MAIN, ...argv]
  return startProgram(t, process.execPath, prepared, options)
}

/** A node of its own that serves. */
async function serving(t: ExecutionContext, before?: string): Promise<Running> {
  const { path } = await Mesh.create(t, ['alpha'])
  const running = start(t, ['-p', path, 'serve', '-n', 'alpha', '--json'], before)
  await running.until((out) => out.includes('"listening"'), 'listening')
  return running
}

test.serial('zmqnet --version prints the version, and the process exits by itself with 0', async (t) => {
  const running = start(t, ['--version'])
  const { code, out, err } = await running.ended()
  t.deepEqual([code, err], [0, ''])
  t.regex(out, /^\d+\.\d+\.\d+\n$/)
})

test.serial('serve closes gracefully and exits with 0 on SIGTERM', async (t) => {
  const running = await serving(t)
  running.kill('SIGTERM')
  const { code, out } = await running.ended()
  t.is(code, 0)
  t.regex(out, /"event":"closed","node":"alpha","cause":"SIGTERM"\}\n$/)
})

/** Runs `code` with an `io`, in a process of its own. */
function withIo(t: ExecutionContext, code: string): Running {
  const module = new URL('../../src/cli/process-io.js', import.meta.url).href
  const whole = `const { createProcessIo } = await import(${JSON.stringify(module)}); const io = createProcessIo(); ${code}`
  return startProgram(t, process.execPath, ['--input-type=module', '-e', whole])
}

test.serial('a second signal forces the exit of a command that keeps running after the first', async (t) => {
  const running = withIo(
    t,
    `setInterval(() => {}, 1000)
    io.interrupt.addEventListener('abort', () => console.log('first:', io.interrupt.reason))
    console.log('ready')`,
  )
  await running.until((out) => out.includes('ready'), 'ready')
  running.kill('SIGINT')
  await running.until((out) => out.includes('first: SIGINT'), 'first signal')
  running.kill('SIGTERM')
  t.is((await running.ended()).code, 143)
})

test.serial('io.sleep resolves when its time has elapsed, or early on SIGINT', async (t) => {
  const running = withIo(
    t,
    `await io.sleep(1)
    setImmediate(() => process.kill(process.pid, 'SIGINT'))
    await io.sleep(3_600_000)
    io.stdout.write(io.interrupt.reason)`,
  )
  const { code, out, err } = await running.ended()
  t.deepEqual([code, out, err], [0, 'SIGINT', ''])
})

test.serial(
  'ping exits quietly with 0 when its stdout pipe closes, and ignores errors on stderr',
  async (t) => {
    const { path } = await Mesh.create(t, ['alpha'])
    const node = start(t, ['-p', path, 'serve', '-n', 'alpha', '--json'])
    await node.until((out) => out.includes('"listening"'), 'listening')
    const ping = start(
      t,
      ['-p', path, 'ping', '-n', 'alpha', '-c', '0', '-i', '10ms'],
      "process.stderr.on('newListener', () => setImmediate(() => process.stderr.emit('error', new Error('gone'))))",
    )
    await ping.until((out) => out.includes('seq=1'), 'the first answer')
    ping.closeOut()
    const { code, err } = await ping.ended()
    t.deepEqual([code, err], [0, ''])
  },
)

/** Whether this system has a command of this make. */
function has(command: string, make: string): boolean {
  return probe(command, ['--version']).out.includes(make)
}

test.serial('a command exits with 1 and reports ENOSPC when stdout cannot be written', async (t) => {
  if (!existsSync('/dev/full')) {
    skip(t, 'this system has no full disk to offer')
    return
  }
  const running = startProgram(t, 'sh', [
    '-c',
    'exec "$0" "$@" > /dev/full',
    process.execPath,
    MAIN,
    '--version',
  ])
  const { code, err } = await running.ended()
  t.is(code, 1)
  t.regex(err, /ENOSPC/)
})

test.serial('send - reads its text from stdin, and exits with 1 on a read error', async (t) => {
  const { path } = await Mesh.create(t, ['alpha'])
  const send = ['-p', path, 'send', '-n', 'alpha', '-t', '100ms', '-r', '0', '-']
  const running = start(t, send)
  running.endInput('a text\n')
  t.is((await running.ended()).code, 3, 'nobody is there')
  const broken = start(
    t,
    send,
    "process.stdin.on('newListener', (name) => name === 'readable' && process.stdin.destroy(new Error('no EIO')))",
  )
  const { code, err } = await broken.ended()
  t.is(code, 1)
  t.regex(err, /no EIO/)
})

test.serial(
  'keys creates and updates the --authority file with mode 600, and leaves no temporary file',
  async (t) => {
    const { folder } = await Mesh.create(t, ['alpha'])
    const path = join(folder, 'plant.authority')
    const run = async (...argv: readonly string[]): Promise<string> => {
      const { code, out, err } = await start(t, ['keys', ...argv, '--authority', path]).ended()
      t.is(code, 0, err)
      return out
    }
    await run('authority', '--network', 'plant')
    const before = await readFile(path, 'utf8')
    t.regex(await run('invite', 'alpha', '--address', '127.0.0.1:7001'), /^zmqnet-invite-1\.\S+\n$/)
    t.not(await readFile(path, 'utf8'), before)
    t.is((await stat(path)).mode & 0o777, 0o600)
    t.deepEqual((await readdir(folder)).sort(), ['peers.json', 'plant.authority'])
  },
)

test.serial('send - exits with 130 on SIGINT while it waits for stdin', async (t) => {
  const { path } = await Mesh.create(t, ['alpha'])
  const running = start(
    t,
    ['-p', path, 'send', '-n', 'alpha', '-'],
    "process.stdin.on('newListener', (name) => name === 'readable' && console.error('reading'))",
  )
  await running.untilErr((err) => err.includes('reading'), 'that it reads')
  running.kill('SIGINT')
  t.is((await running.ended()).code, 130)
})

test.serial('serve --json reports an uncaught exception as UNEXPECTED and exits with 1', async (t) => {
  const running = await serving(t, "process.once('SIGUSR2', () => { throw new Error('a bug') })")
  running.kill('SIGUSR2')
  const { code, out } = await running.ended()
  t.is(code, 1)
  t.regex(out, /"error":\{"code":"UNEXPECTED","message":"Unexpected: a bug"\}/)
})

test.serial(
  "serve --load reports an exception in the module's timer as a user error with its stack",
  async (t) => {
    const path = join(await makeFolder(t), 'app.mjs')
    await writeFile(path, "export default () => { setTimeout(() => { throw new Error('late') }, 1) }")
    const { code, err } = await start(t, ['serve', '--load', path]).ended()
    t.is(code, 1)
    t.regex(err, /^Your module ".*app\.mjs" failed: late\nError: late\n +at .*app\.mjs:1:\d+/m)
  },
)

test.serial('a finished command exits even if a timer keeps the event loop alive', async (t) => {
  const running = start(t, ['--version'], 'setInterval(() => {}, 1000)')
  const { code, err } = await running.ended()
  t.deepEqual([code, err], [0, ''])
})

test.serial('serve closes gracefully on SIGHUP when its terminal is closed', async (t) => {
  if (!has('script', 'util-linux')) {
    skip(t, 'this system cannot make a terminal')
    return
  }
  const { path } = await Mesh.create(t, ['alpha'])
  const out = join(await makeFolder(t), 'out')
  // A process that a signal ends writes no coverage by itself.
  const before = `
    import { takeCoverage } from "node:v8"
    const { kill } = process
    process.kill = (...given) => { takeCoverage(); return kill.apply(process, given) }`
  const program = `exec '${process.execPath}' --import 'data:text/javascript,${encodeURIComponent(before)}' '${MAIN}'`
  // Nobody could end it, did it not end with its terminal: hence the uptime.
  const command = `${program} -p '${path}' serve -n alpha -u 1m --json > '${out}'`
  const terminal = startProgram(t, 'script', ['-qec', command, '/dev/null'])
  const textOf = (file: string): Promise<string> => readFile(file, 'utf8').catch(() => '')
  let text = ''
  const look = setInterval(() => void textOf(out).then((now) => (text = now)), 10)
  t.teardown(() => clearInterval(look))
  await until(() => text.includes('"listening"'), 'listening')
  terminal.kill('SIGKILL')
  await until(() => text.includes('"cause":"SIGHUP"'), 'its end')
  t.regex(text, /"event":"closed","node":"alpha","cause":"SIGHUP"\}\n$/)
})
