/**
 * What the launchers of a program do to it: npm and concurrently pass Ctrl-C on, and pm2 signals each process of
 * a tree. The program imitates them from within, so that no test races the window of duplicates.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connect, createNode } from '../../src/index.ts'
import { hasEvent, Mesh, start } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'
import { skipsWithout, systemHas } from '../support/skip.ts'

const LIBRARY = new URL('../../library/index.js', import.meta.url)
const BLOCK = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)'
/** Runs `code` after the window has ended: timers fire in order, and so do immediates. */
const later = (code) => `setTimeout(() => setImmediate(() => { ${code} }), 300)`
const signal = (name, pid = 'process.pid') => `process.kill(${pid}, '${name}')`

/** The handler sends the first signal, runs `then`, and answers when its process has outlived both. */
const moduleOf = (
  first,
  then,
  after = 'SIGINT',
) => `export default (node) => node.handle('work', async () => {
  const signaled = new Promise((resolve) => process.once('${after}', resolve))
  ${first}
  await signaled
  ${then}
  await new Promise((resolve) => setTimeout(resolve, 1000))
  return 'done'
})`

const PROGRAMS = {
  serve: (t, cwd) => start(t, 'serve -n alpha --json --load app.mjs --drain 1m'.split(' '), { cwd }),
  cluster: (t, cwd) => start(t, 'cluster --json -- --load app.mjs --drain 1m'.split(' '), { cwd }),
  closeOnSignals: (t, cwd) => {
    const code = `import { createNode } from '${LIBRARY}'
      import app from './app.mjs'
      app(await createNode({ name: 'alpha', peers: 'peers.json', closeOnSignals: { drain: 60_000 } }))
      console.log('{"event":"listening"}')`
    return startProgram(t, process.execPath, ['--input-type=module', '-e', code], { cwd })
  },
}

async function callDuringStop(t, program, module) {
  const { folder, path } = await Mesh.create(t, ['alpha'])
  writeFileSync(join(folder, 'app.mjs'), module)
  const running = PROGRAMS[program](t, folder)
  await running.until(hasEvent('listening'), 'listening')
  const client = await connect('alpha', { peers: path })
  t.teardown(() => client.close({ drain: 0 }))
  const reply = client.call('work', null, { deadline: 60_000 }).catch((error) => error.code)
  return { running, reply }
}

for (const program of ['serve', 'closeOnSignals']) {
  test.serial(
    `${program}: an immediate duplicate signal does not abort the drain, even if it is handled late`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      for (const name of ['SIGINT', 'SIGTERM']) {
        const module = moduleOf(signal(name), `${signal(name)}; ${BLOCK}`, name)
        const { running, reply } = await callDuringStop(t, program, module)
        t.is(await reply, 'done')
        t.like(await running.ended(), { code: program === 'closeOnSignals' && name === 'SIGINT' ? 130 : 0 })
      }
    },
  )

  test.serial(
    `${program}: a different signal, or a later repeat of the first, aborts the drain`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      for (const [second, code] of [
        [signal('SIGTERM'), 143],
        [later(signal('SIGINT')), 130],
      ]) {
        const module = moduleOf(signal('SIGINT'), `${second}; await new Promise(() => {})`)
        const { running } = await callDuringStop(t, program, module)
        t.like(await running.ended(), { code })
      }
    },
  )
}

for (const [order, module] of [
  ['before', moduleOf(signal('SIGINT'), signal('SIGINT', 'process.ppid'))],
  ['after', moduleOf(signal('SIGINT', 'process.ppid'), later(signal('SIGINT')), 'SIGTERM')],
])
  test.serial(
    `cluster: a node that is signaled directly ${order} the cluster is signaled still drains`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      const { running, reply } = await callDuringStop(t, 'cluster', module)
      t.is(await reply, 'done')
      const { code, out } = await running.ended()
      t.is(code, 0)
      t.regex(out, /"event":"exited","code":0,/)
    },
  )

test.serial(
  'cluster: when the cluster process is killed, its nodes get SIGTERM, drain and exit',
  async (t) => {
    const module = moduleOf(signal('SIGKILL', 'process.ppid'), "console.log('to nobody')", 'SIGTERM')
    const { running, reply } = await callDuringStop(t, 'cluster', module)
    const { pid, address } = JSON.parse(running.lines[0])
    t.teardown(() => isRunning(pid) && process.kill(pid, 'SIGKILL'))
    t.is(await reply, 'done')
    await until(() => !isRunning(pid), 'the node has ended')
    await using next = await createNode({ bind: address, seeds: [] })
    t.is(next.address, address)
  },
)

test.serial('lock forwards a duplicated SIGINT to its command only once', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const mesh = await Mesh.create(t, ['alpha'])
  mesh.serveArgs = ['--store', join(mesh.folder, 'store')]
  await mesh.serve('alpha')
  // SIGUSR2 marks the end of what it passes on.
  const job = `process.on('SIGINT', () => console.log('SIGINT')).on('SIGUSR2', () => process.exit())
    setInterval(() => {}, 1000)
    console.log('ready')`
  const twice = `process.once('SIGINT', () => { ${signal('SIGINT')}; ${later(signal('SIGUSR2'))} })`
  const env = {
    NODE_OPTIONS: `--import data:text/javascript;base64,${btoa(`if (process.argv.includes('lock')) ${twice}`)}`,
  }
  const lock = start(t, ['-p', mesh.path, 'lock', 'job', '--', process.execPath, '-e', job], { env })
  await lock.until((out) => out.includes('ready'), 'ready')
  t.like(await lock.end('SIGINT'), { code: 0, out: 'ready\nSIGINT\n' })
})

/** An orphan that has ended stays a zombie where the first process of a container reaps none. */
function isRunning(pid): boolean {
  try {
    process.kill(pid, 0)
    return !systemHas('/proc') || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}
