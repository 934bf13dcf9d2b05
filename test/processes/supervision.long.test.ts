/** What scripts and programs rely on when they supervise, read or scrape a node. */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join, resolve } from 'node:path'
import test from 'ava'
import { Counter, register } from 'prom-client'
import { connect, createNode } from '../../src/index.ts'
import { serveHttp } from '../../src/integrations/http/server.ts'
import { postgresStore } from '../../src/integrations/postgres/store.ts'
import { hasEvent, Mesh, start } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

/** Starts the only node of a mesh with `--json`, and a client of it. */
async function started(t, command, module = 'export default () => {}') {
  const { folder: cwd, path } = await Mesh.create(t, ['alpha'])
  writeFileSync(join(cwd, 'app.mjs'), module)
  const options = ['--load', 'app.mjs', '--drain', '1m']
  const running =
    command === 'serve'
      ? start(t, ['serve', '-n', 'alpha', '--json', ...options], { cwd })
      : startProgram(t, process.execPath, [resolve(command), '--json', '--', ...options], { cwd })
  const client = await connect('alpha', { peers: path })
  t.teardown(() => client.close({ drain: 0 }))
  return { running, client, send: (text) => client.message(text, { deadline: 60_000 }) }
}

test.serial("/metrics applies prom-client default labels to the program's metrics only", async (t) => {
  t.teardown(() => register.clear())
  register.setDefaultLabels({ service: 'shop' })
  new Counter({ name: 'orders_total', help: 'Orders' }).inc(3)
  await using node = await createNode({ bind: '127.0.0.1:0', seeds: [] })
  const { url } = await serveHttp(node, { host: '127.0.0.1', port: 0 })
  const text = await (await fetch(new URL('/metrics', url))).text()
  t.regex(text, /^orders_total\{service="shop"\} 3$/m)
  t.regex(text, /^zmqnet_transfers 0$/m)
})

test.serial('serve --json prints "listening" first, even if a message arrives during startup', async (t) => {
  const slow = "export default (node) => new Promise((resolve) => node.handle('started', resolve))"
  const { running, client, send } = await started(t, 'serve', slow)
  await send('early')
  await client.call('started')
  await running.until(hasEvent('message'), 'the text')
  t.like(
    running.lines.map((line) => JSON.parse(line)),
    [{ event: 'listening' }, { event: 'message', text: 'early' }],
  )
})

for (const command of ['serve', 'scripts/cluster']) {
  test.serial(
    `${command}: with stdout closed, the node exits at its next mesh event, but not at a message`,
    async (t) => {
      const { running, client, send } = await started(t, command)
      await running.until(hasEvent('listening'), 'listening')
      running.closeOut()
      for (const text of ['one', 'two', 'three']) t.like(await send(text), { ok: true })
      t.notRegex(running.err, /EPIPE/)
      await using _other = await createNode({ bind: '127.0.0.1:0', seeds: [(await client.status()).address] })
      t.like(await running.ended(), { code: 0 })
      t.regex(running.err, /EPIPE/)
    },
  )

  test.serial(
    `${command}: SIGTERM ends the process with code 0 even if nobody reads its stdout`,
    async (t) => {
      if (skipsWithout(t, 'signals')) return
      const { running, send } = await started(t, command)
      await running.until(hasEvent('listening'), 'listening')
      running.process.stdout.pause()
      await send('x'.repeat(2_000_000))
      running.kill('SIGTERM')
      t.deepEqual(await once(running.process, 'exit', { signal: AbortSignal.timeout(60_000) }), [0, null])
    },
  )
}

test.serial('scripts/cluster exits with 0 after SIGHUP', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const { running } = await started(t, 'scripts/cluster')
  await running.until(hasEvent('listening'), 'listening')
  t.like(await running.end('SIGHUP'), { code: 0 })
})

test.serial(
  'at a second signal, scripts/cluster kills its nodes, reports them and exits with 0',
  async (t) => {
    if (skipsWithout(t, 'signals')) return
    const hangs = `export default (node) =>
    node.handle('work', () => new Promise(() => console.log('{"event":"working"}')))`
    const { running, client } = await started(t, 'scripts/cluster', hangs)
    client.call('work', null, { deadline: 60_000 }).catch(() => {})
    await running.until(hasEvent('working'), 'work')
    running.kill('SIGINT')
    await running.untilErr((err) => err.includes('stopping all nodes'), 'the stop')
    const { code, out } = await running.end('SIGTERM')
    t.is(code, 0)
    t.regex(out, /\{"node":"alpha","event":"exited","code":null,"signal":"SIGKILL","expected":true\}\n$/)
  },
)

test.serial('sslnegotiation in a PostgreSQL URL overrides the variable PGSSLNEGOTIATION', async (t) => {
  process.env.PGSSLNEGOTIATION = 'direct'
  t.teardown(() => delete process.env.PGSSLNEGOTIATION)
  const firstBytes = []
  const server = createServer((socket) =>
    socket.on('error', () => {}).once('data', (bytes) => firstBytes.push(bytes) && socket.destroy()),
  )
  t.teardown(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `postgres://app@127.0.0.1:${server.address().port}/app?sslmode=require&sslnegotiation=postgres`
  await using node = await createNode({ bind: '127.0.0.1:0', seeds: [], store: postgresStore({ url }) })
  node.store.get('a').catch(() => {})
  // An SSLRequest, and no TLS record.
  t.is((await until(() => firstBytes[0], 'a connection')).toString('hex'), '0000000804d2162f')
})
