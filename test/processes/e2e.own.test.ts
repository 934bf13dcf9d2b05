/**
 * The command line as its users meet it: real processes, through bin/, over real sockets. What needs no mesh
 * is tested without one in the other files of this folder; here is only what a fake cannot show.
 */

import { symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { jsonLinesOf, jsonOf } from '../cli/fake-io.ts'
import { hasEvent, Mesh, makeFolder, programPath, start, zmqnet } from '../cli/processes.ts'
import { type Cleanup, startProgram } from '../support/child.ts'
import { longTest } from '../support/long.ts'
import { skipsWithout } from '../support/skip.ts'

/** One mesh for all tests that only look. */
let mesh: Mesh
const afterAll: (() => void | Promise<void>)[] = []
const untilTheEnd: Cleanup = { teardown: (clean) => afterAll.unshift(clean) }

test.before(async () => {
  mesh = await Mesh.create(untilTheEnd)
  await mesh.serve('alpha', 'bravo', 'charlie')
})

test.after.always(async () => {
  for (const clean of afterAll) await clean()
})

test.serial('send prints who acked, with times, and exits with 0', async (t) => {
  const { code, out, err } = await mesh.run(['send', '-n', 'bravo', 'this is a test message'], t)
  t.is(code, 0, err)
  t.is(err, '')
  t.regex(out, /^bravo passed it on to 2 of 2 peers in \S+\n/)
  t.regex(out, /\n {2}alpha +acked in \S+ms\n/)
  t.regex(out, /\n {2}charlie +acked in \S+ms\n/)
})

test.serial('the text of send appears in the logs of the other nodes', async (t) => {
  const { code } = await mesh.run(['send', '-n', 'bravo', '--', '-odd text 7f3a'], t)
  t.is(code, 0)
  for (const name of ['alpha', 'charlie']) {
    await t.notThrowsAsync(mesh.node(name).untilErr((err) => err.includes('-odd text 7f3a'), 'text'))
  }
})

longTest('call reads an 8 MiB body from stdin, and prints the whole reply', async (t) => {
  const text = 'abcdefgh'.repeat(1024 * 1024)
  const running = start(t, ['-p', mesh.path, 'call', '-n', 'bravo', 'zmqnet.echo', '-', '--json'])
  running.endInput(text)
  const { code, out, err } = await running.ended()
  t.is(code, 0, err)
  const { ok, reply } = jsonOf(out) as { ok: boolean; reply: string }
  t.true(ok && reply === text)
})

test.serial("status prints the matrix of all nodes, and status -n one node's peer table", async (t) => {
  const all = await mesh.run(['status'], t)
  t.is(all.code, 0, all.err)
  t.regex(all.out, /\nalpha +self +alive(, busy)? .* alive(, busy)? .*\n/)
  t.regex(all.out, /3 of 3 nodes answered, and all see each other\n$/)
  t.false(all.out.includes('\u001b'))
  const json = await mesh.run(['status', '--json'], t)
  t.is(jsonOf(json.out).ok, true)
  const one = await mesh.run(['status', '-n', 'bravo'], t)
  t.regex(one.out, /^bravo at 127\.0\.0\.1:\d+, up /)
  t.regex(one.out, /\nalpha +127\S+ +alive(, busy)? +open /)
})

longTest('ping pings every node once, and ping -n -c one node repeatedly', async (t) => {
  const all = await mesh.run(['ping'], t)
  t.is(all.code, 0, all.err)
  t.is(all.out.match(/^(alpha|bravo|charlie) +tcp:\S+ +\S+ms$/gm)?.length, 3)
  const one = await mesh.run(['ping', '-n', 'bravo', '-c', '3', '-i', '1ms', '--json'], t)
  t.is(one.code, 0, one.err)
  t.like(jsonLinesOf(one.out).at(-1), {
    summary: { node: 'bravo', sent: 3, answered: 3, lossPercent: 0 },
  })
})

test.serial('call prints the reply, and exits with 1 for an unknown verb', async (t) => {
  const echo = await mesh.run(['call', '-n', 'alpha', 'zmqnet.echo', '{"a":[1,"x"]}', '--json'], t)
  t.is(echo.code, 0, echo.err)
  t.like(jsonOf(echo.out), { ok: true, node: 'alpha', verb: 'zmqnet.echo', reply: { a: [1, 'x'] } })
  const unknown = await mesh.run(['call', '-n', 'alpha', 'nothing', '--json'], t)
  t.is(unknown.code, 1)
  t.like(jsonOf(unknown.out), { error: { code: 'UNKNOWN_VERB' } })
})

longTest('bench measures all modes, and triggers no Node.js warning', async (t) => {
  const argv = ['bench', '-n', 'bravo', '-d', '300ms', '-c', '20', '--json']
  const { code, out, err } = await mesh.run(argv, t)
  t.is(code, 0, err)
  const report = jsonOf(out) as { results: { mode: string; count: number; latency: { p50Ms: number } }[] }
  t.deepEqual(
    report.results.map(({ mode }) => mode),
    ['echo', 'oneway', 'broadcast'],
  )
  for (const { count, latency } of report.results) t.true(count > 0 && latency.p50Ms > 0)
  t.is(err, 'echo: 300ms\noneway: 300ms\nbroadcast: 300ms\n')
})

test.serial('serve exits with 2 and names the address when it is already in use', async (t) => {
  const { code, err } = await mesh.run(['serve', '-n', 'alpha'], t)
  t.is(code, 2)
  t.regex(err, /127\.0\.0\.1:\d+.*in use/)
  t.notRegex(err, / at .*:\d+:\d+/)
})

test('send exits with 3 when the node is not running', async (t) => {
  if (skipsWithout(t, 'instant refusal')) return
  const empty = await Mesh.create(t)
  const send = await empty.run(['send', '-n', 'bravo', '-t', '15s', '-r', '0', 'x'])
  t.is(send.code, 3)
  t.is(send.out, '')
  t.regex(send.err, /^.*bravo.*\nNo node runs there: start one .*\n$/)
})

longTest('send reports a killed peer as missing, but not a peer that left gracefully', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const own = await Mesh.create(t)
  await own.serve('alpha', 'bravo', 'charlie')
  own.node('alpha').kill('SIGTERM')
  const { code, out } = await own.node('alpha').ended()
  t.is(code, 0)
  t.deepEqual(jsonLinesOf(out).at(-1), { event: 'closed', node: 'alpha', cause: 'SIGTERM' })
  await own.node('bravo').until(hasEvent('peer:left', 'alpha'), 'peer:left')
  t.is((await own.run(['send', '-n', 'bravo', 'x'])).code, 0)
  own.node('charlie').kill('SIGKILL')
  await own.node('bravo').until(hasEvent('peer:dead', 'charlie'), 'peer:dead')
  const partial = await own.run(['send', '-n', 'bravo', '--json', 'x'])
  t.is(partial.code, 4)
  t.like(jsonOf(partial.out), { ok: false, acked: [], missing: [{ peer: 'charlie', reason: 'dead' }] })
})

test('send exits with 2 and no stack trace when the peers file is invalid JSON', async (t) => {
  const path = join(await makeFolder(t), 'peers.json')
  await writeFile(path, '{"peers": [')
  const { code, out, err } = await zmqnet(t, ['-p', path, 'send', '-n', 'alpha', 'x'])
  t.is(code, 2)
  t.is(out, '')
  t.regex(err, /JSON/)
  t.notRegex(err, /^ +at /m)
})

longTest(
  '--help and --version need no peers file, and an unknown command prints one usage error',
  async (t) => {
    t.regex((await zmqnet(t, ['--help'])).out, /Commands:\n +zmqnet serve/)
    t.regex((await zmqnet(t, ['--version'])).out, /^\d+\.\d+\.\d+\S*\n$/)
    const fault = await zmqnet(t, ['sned'])
    t.deepEqual(
      { ...fault },
      {
        code: 2,
        signal: null,
        out: '',
        err: 'Unknown command: sned. Did you mean send?\nSee: zmqnet --help\n',
      },
    )
  },
)

longTest('bash completion offers commands, options and node names', async (t) => {
  if (skipsWithout(t, 'bash')) return
  const own = await Mesh.create(t)
  await symlink(programPath, join(own.folder, 'zmqnet'))
  const complete = async (...words: string[]) => {
    // The bash 3.2 of macOS cannot source a process substitution.
    const script = `
      eval "$(zmqnet completion)"
      COMP_WORDS=(zmqnet ${words.map((word) => `'${word}'`).join(' ')})
      COMP_CWORD=${words.length}
      _zmqnet_yargs_completions
      printf '%s\\n' "\${COMPREPLY[@]}"`
    const env = { PATH: `${own.folder}:${process.env.PATH}`, SHELL: '/bin/bash', ZSH_NAME: '' }
    const running = startProgram(t, 'bash', ['-c', script], { env, cwd: own.folder })
    return (await running.ended()).out.trim().split('\n')
  }
  t.deepEqual(await complete('se'), ['serve', 'send', 'services'])
  t.deepEqual(await complete('send', '-n', ''), ['alpha', 'bravo', 'charlie'])
  t.deepEqual(await complete('send', '--ti'), ['--timeout'])
})
