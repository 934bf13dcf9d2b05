/** The programs in examples/ run, and print what they promise. */

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { createNode, type LoadedPeers } from '../src/index.ts'
import { runOk, startProgram } from './support/child.ts'
import { peersOf } from './support/mesh.ts'

const LIMIT_MS = 90_000
/** Files among the examples that are parts of others. */
const PARTS = ['free-port.js', 'replicated-counter.js']

/** Lets a program import "zmqnet" as its users do, and get what was compiled together with this test. */
const HOOK = [
  `const url = ${JSON.stringify(new URL('../src/index.js', import.meta.url).href)}`,
  `const simUrl = ${JSON.stringify(new URL('../src/sim/index.js', import.meta.url).href)}`,
  `const urls = { 'zmqnet': url, 'zmqnet/sim': simUrl }`,
  `export const resolve = (name, context, next) => urls[name] ? { url: urls[name], shortCircuit: true } : next(name, context)`,
].join('\n')
const REGISTER = `import { register } from 'node:module'\nregister(${JSON.stringify(asModule(HOOK))})`

function asModule(code: string): string {
  return `data:text/javascript,${encodeURIComponent(code)}`
}

/** A folder with a peers file, which is gone after the test. */
function folderWith(t: ExecutionContext, { peers }: LoadedPeers): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-readme-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'peers.json'), JSON.stringify({ peers }))
  return folder
}

/** Runs a program in a folder; gives the lines that it printed. Rejects when it fails. */
async function run(folder: string, program: string, ...args: readonly string[]): Promise<string[]> {
  const argv = ['--import', asModule(REGISTER), resolve(program), ...args]
  const { out } = await runOk(process.execPath, argv, { cwd: folder, deadlineMs: LIMIT_MS })
  return out.trimEnd().split('\n')
}

const [app = '', worker = '', caller = ''] = ['app', 'worker', 'caller'].map((name) =>
  readFileSync(`examples/${name}.mjs`, 'utf8'),
)

test('examples/app.mjs prints the output that its comments show', async (t) => {
  const expected = [...app.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map((match) => match[1])
  t.not(expected.length, 0)
  const folder = folderWith(t, await peersOf([]))
  const path = join(folder, 'program.mjs')
  // In a network of its own, which no other test on this machine has.
  writeFileSync(path, app.replaceAll("'hello'", `'hello-${process.pid}'`))
  t.deepEqual(await run(folder, path), expected)
})

test('examples/caller.mjs completes every call while workers are added and killed', async (t) => {
  const folder = folderWith(t, await peersOf([]))
  const start = (name: string, code: string) => {
    const path = join(folder, name)
    const quick = code.replace('sleep(1000)', 'sleep(300)')
    writeFileSync(path, quick.replaceAll("'farm'", `'farm-${process.pid}'`))
    const options = { cwd: '.', deadlineMs: LIMIT_MS, timeout: LIMIT_MS }
    return startProgram(t, process.execPath, ['--import', asModule(REGISTER), path], options)
  }

  const results = start('caller.mjs', caller)
  const first = start('worker.mjs', worker)
  const done: string[] = []
  for (let line = await results.line(); line !== undefined; line = await results.line()) {
    done.push(line.replace(/worker-.*/, 'a worker'))
    if (done.length === 3) {
      // It has two calls now. Another worker must do them.
      start('worker.mjs', worker)
      first.kill('SIGKILL')
    }
  }
  const numbers = [1, 2, 3, 4, 5, 6, 7, 8, 9]
  t.deepEqual(
    done.sort(),
    numbers.map((number) => `${number} squared is ${number ** 2}, says a worker`),
  )
})

test('examples/worker-restart.js retries only the idempotent call', async (t) => {
  const lines = await run(tmpdir(), 'examples/worker-restart.js')
  t.deepEqual(lines, [
    'cat.png is resized (worker instance 2)',
    'PEER_DOWN: the outcome is unknown, not safe to retry',
  ])
})

test('examples/majority.js succeeds with 3 of 5 acknowledgments, without waiting for the rest', async (t) => {
  const lines = await run(tmpdir(), 'examples/majority.js')
  // On a slow machine, foxtrot may be known as dead before the majority has agreed.
  t.regex(lines.pop() ?? '', /^ {2}foxtrot is missing: (not-awaited|dead)$/)
  t.deepEqual(lines, [
    'ok: true, 3 of 5 acked',
    '  bravo agrees to lunch',
    '  charlie agrees to lunch',
    '  delta agrees to lunch',
    '  echo is missing: not-awaited',
  ])
})

test('examples/topics.js prints the current value of each topic', async (t) => {
  const lines = await run(tmpdir(), 'examples/topics.js')
  t.deepEqual(lines, ['It is hot, says kitchen', 'site/hall/temperature: 18', 'site/kitchen/temperature: 25'])
})

test('examples/client.js prints which nodes of a running mesh received its message', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const nodes = await Promise.all(['alpha', 'bravo'].map((name) => createNode({ name, peers })))
  t.teardown(() => Promise.all(nodes.map((node) => node.close())))
  await Promise.all(nodes.map((node) => node.ready()))
  const lines = await run(folderWith(t, peers), 'examples/client.js', 'bravo', 'hello')
  t.is(lines.length, 2)
  t.regex(lines[0] ?? '', /^alpha has it after \d+ ms$/)
  t.regex(lines[1] ?? '', /^bravo is up for \d+ s and sees 1 peers$/)
})

test('examples/replicated-counter.test.js passes, and fails with a replay seed if COUNTER=hasty', async (t) => {
  const lines = await run(tmpdir(), 'examples/replicated-counter.test.js')
  t.regex(lines.join('\n'), /^. pass 1\n. fail 0$/m)
  process.env.COUNTER = 'hasty'
  t.teardown(() => {
    delete process.env.COUNTER
  })
  const { out } = await t.throwsAsync<Error & { out: string }>(
    run(tmpdir(), 'examples/replicated-counter.test.js'),
  )
  t.regex(out, /Seed \d+ failed: Expected values to be strictly deep-equal/)
  t.regex(out, /Replay it: ZMQNET_SEED=\d+ /)
  t.regex(out, /The last 20 lines of its trace/)
})

test('examples/farm.test.js passes in the simulator', async (t) => {
  const lines = await run(tmpdir(), 'examples/farm.test.js')
  t.regex(lines.join('\n'), /^. pass 1\n. fail 0$/m)
})

test('each example is listed in this test file and in examples/README.md', (t) => {
  const names = readdirSync('examples').filter((name) => /\.m?js$/.test(name) && !PARTS.includes(name))
  const readme = readFileSync('examples/README.md', 'utf8')
  t.deepEqual(names.sort(), [
    'app.mjs',
    'caller.mjs',
    'chat.mjs',
    'client.js',
    'farm.test.js',
    'flags.mjs',
    'home.mjs',
    'invoice.mjs',
    'majority.js',
    'replicated-counter.test.js',
    'settings.mjs',
    'topics.js',
    'transfer.mjs',
    'worker-restart.js',
    'worker.mjs',
  ])
  for (const name of names) t.true(readme.includes(`node examples/${name}`))
})

test('freePort() of the examples reserves its port with a UDP socket, as the tests do', async (t) => {
  const { freePort } = await import(pathToFileURL('examples/free-port.js').href)
  const other = createSocket('udp4')
  t.teardown(() => other.close())
  await t.throwsAsync(once(other.bind(await freePort(), '127.0.0.1'), 'listening'), { code: 'EADDRINUSE' })
})
