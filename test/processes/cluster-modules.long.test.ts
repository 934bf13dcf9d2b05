/** `zmqnet cluster` with the user's module in its nodes: what that prints, starts and throws. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { inheritedFlags } from '../../src/cli/cluster/node-process.ts'
import { hasEvent, Mesh, programPath, zmqnet } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'
import { skipsWithout } from '../support/skip.ts'

/** The module stops its node when its function has returned, unless it sets `runsOn`. */
async function clusterOf(t, body, { options = [], nodeFlags = [], file = 'app.mjs', runsOn = false } = {}) {
  const { folder: cwd } = await Mesh.create(t, ['alpha'])
  const stop = runsOn ? '' : "setImmediate(() => process.emit('SIGTERM', 'SIGTERM'))"
  const app = `async (node) => { ${body}; ${stop} }`
  const compiled = `Object.defineProperty(exports, '__esModule', { value: true }); exports.default = ${app}`
  writeFileSync(join(cwd, file), file === 'app.mjs' ? `export default ${app}` : compiled)
  const words = [...nodeFlags, programPath, 'cluster', ...options, '--', '--load', file]
  return startProgram(t, process.execPath, words, { cwd })
}

const LINES = [
  '{"level":30,"event":"order.created","order":"A-17"}',
  '{"msg":"payment failed","error":{"message":["declined"]}}',
  '{"event":"listening","address":"nowhere"}',
  'null',
  '10%\r20%',
]
const PRINTS = `for (const line of ${JSON.stringify(LINES)}) console.log(line)
  console.log('{"event":"deep","list":' + '['.repeat(20_000) + ']'.repeat(20_000) + '}')
  process.stdout.write('no newline')`

test.serial(
  'cluster logs the output of a --load module unchanged, prefixed with the node name',
  async (t) => {
    const { code, out } = await (await clusterOf(t, PRINTS)).ended()
    t.is(code, 0)
    for (const line of [...LINES, 'no newline']) t.true(out.includes(`alpha | ${line}\n`), line)
  },
)

test.serial('cluster --json forwards the JSON events of a --load module to stdout', async (t) => {
  const { code, out, err } = await (await clusterOf(t, PRINTS, { options: ['--json'] })).ended()
  t.is(code, 0)
  for (const line of LINES) t.true(err.includes(`alpha | ${line}\n`), line)
  t.true(out.includes('{"node":"alpha","level":30,"event":"order.created","order":"A-17"}\n'))
  t.notRegex(out, /payment failed/)
  t.regex(out, /"event":"closed".*\n.*"event":"exited".*\n$/)
})

test.serial(
  "cluster reports a killed node even if that node's child process keeps its output open",
  async (t) => {
    const body = `const { spawn } = await import('node:child_process')
    const child = spawn(process.execPath, ['-e', 'setTimeout(() => {}, 60_000)'], { stdio: 'inherit' })
    console.log(JSON.stringify({ event: 'child', pid: child.pid }))
    process.stdout.write('last words')`
    const cluster = await clusterOf(t, body, { options: ['--json'], runsOn: true })
    const pidOf = async (kind) => {
      await cluster.until(hasEvent(kind), kind)
      return cluster.lines.map((line) => JSON.parse(line)).find(({ event }) => event === kind).pid
    }
    const child = await pidOf('child')
    t.teardown(() => process.kill(child))
    process.kill(await pidOf('listening'), 'SIGKILL')
    const { code, out, err } = await cluster.ended()
    t.is(code, 1)
    t.regex(err, /^alpha \| last words$/m)
    t.regex(out, /"event":"exited".*"expected":false/)
  },
)

test.serial(
  'a --load module under cluster has no process.send, and can fork children and run zmqnet itself',
  async (t) => {
    const body = `const { execFileSync, fork } = await import('node:child_process')
    const { once } = await import('node:events')
    const { writeFileSync } = await import('node:fs')
    writeFileSync('child.cjs', 'process.send("forked", () => process.disconnect())')
    const [message] = await once(fork('child.cjs'), 'message')
    const version = execFileSync(process.execPath, [${JSON.stringify(programPath)}, '--version'])
    console.log(typeof process.send, message, String(version).trim())`
    t.regex((await (await clusterOf(t, body)).ended()).out, /^alpha \| undefined forked \d+\.\d+\.\d+$/m)
  },
)

test.serial('cluster prints the error of a --load module and exits with 1, also with --quiet', async (t) => {
  const options = ['--quiet']
  const expected = /alpha ended with code 1:\n {2}Your module "app.mjs" failed: no database\n/
  const early = await (await clusterOf(t, "throw new Error('no database')", { options })).ended()
  t.is(early.code, 1)
  t.regex(early.err, expected)
  const throwsLater = "setImmediate(() => setImmediate(() => { throw new Error('no database') }))"
  const late = await (await clusterOf(t, throwsLater, { options, runsOn: true })).ended()
  t.is(late.code, 1)
  t.regex(late.out + late.err, expected)
})

test.serial(
  'cluster passes Node.js flags on to its nodes, and --load accepts compiled CommonJS',
  async (t) => {
    const body = "console.log('gc is a', typeof gc)"
    const cluster = await clusterOf(t, body, { nodeFlags: ['--expose-gc'], file: 'app.cjs' })
    t.regex((await cluster.ended()).out, /alpha \| gc is a function\n/)
  },
)

test('inheritedFlags drops the Node.js inspect, watch and eval flags, with their values', (t) => {
  const own = '--inspect-brk=9229 --inspect-port 9230 --watch --watch-path src -e code --input-type=module'
  const inherited = ['--import', 'tsx', '--env-file=.env', '-r', 'dotenv/config', '--expose-gc']
  t.deepEqual(inheritedFlags([...inherited.slice(0, 2), ...own.split(' '), ...inherited.slice(2)]), inherited)
})

test.serial('cluster exits with 2 for invalid arguments without starting a node', async (t) => {
  const { folder: cwd } = await Mesh.create(t)
  for (const [words, reason] of [
    [['alpha'], 'Unexpected argument "alpha"'],
    [['--', '--drian', '1s'], 'Unknown argument: drian. Did you mean --drain?'],
  ]) {
    const expected = { code: 2, out: '', err: `cluster: ${reason}\nSee: zmqnet serve --help\n` }
    t.like(await zmqnet(t, ['cluster', ...words], { cwd }), expected)
  }
})

test.serial('cluster rejects a peers file from a pipe, and suggests saving it as a file', async (t) => {
  if (skipsWithout(t, 'bash')) return
  const { folder: cwd } = await Mesh.create(t)
  const line = `'${process.execPath}' '${programPath}' cluster -p <(cat peers.json)`
  const { code, out, err } = await startProgram(t, 'bash', ['-c', line], { cwd }).ended()
  t.deepEqual([code, out], [2, ''])
  t.regex(err, /^cluster: Each node reads the peers file itself.*save it as a file\n$/)
})

test.serial(
  'cluster exits with 2 if its address is in use, and hints only at another running cluster',
  async (t) => {
    const mesh = await Mesh.create(t, ['alpha'])
    await mesh.serve('alpha')
    const { code, out, err } = await mesh.run(['cluster'])
    t.is(code, 2)
    t.regex(err, /in use.*\nIs this cluster running in another terminal/)
    t.notRegex(out + err, /worker-/)
  },
)
