/**
 * How the command starts: from its bundled files. All runs are of real processes.
 */

import { once } from 'node:events'
import { copyFile, cp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { makeFolder, programPath } from '../cli/processes.ts'
import { type Cleanup, startProgram } from '../support/child.ts'
import { certificateIn } from '../support/mosquitto.ts'
import { skipsWithout } from '../support/skip.ts'

const TOP = fileURLToPath(new URL('../../../', import.meta.url))

/** What the package holds, in a folder of its own, with a blank and a percent sign in its path. */
async function copyOfCommand(t: Cleanup): Promise<string> {
  const folder = join(await makeFolder(t), '100 %25')
  await cp(join(TOP, 'bin'), join(folder, 'bin'), { recursive: true })
  await cp(join(TOP, 'dist', 'command'), join(folder, 'dist', 'command'), { recursive: true })
  await copyFile(join(TOP, 'package.json'), join(folder, 'package.json'))
  await symlink(join(TOP, 'node_modules'), join(folder, 'node_modules'), 'junction')
  return folder
}

/** The program as tsc compiled it, without the bundle; its runs count for the coverage. */
const COMPILED = join(TOP, 'dist', 'src', 'cli', 'main.js')

/** Runs Node.js to its end. */
async function node(t: Cleanup, ...argv: readonly string[]) {
  return await startProgram(t, process.execPath, argv).ended()
}

test('the bundled command runs from a folder with a space and a percent sign in its path', async (t) => {
  const folder = await copyOfCommand(t)
  const { version } = JSON.parse(await readFile(join(TOP, 'package.json'), 'utf8')) as { version: string }
  const ended = await node(t, join(folder, 'bin', 'zmqnet.js'), '--version')
  t.deepEqual(ended, { code: 0, signal: null, out: `${version}\n`, err: '' })
})

test('the bundled command prints exactly the same output as the unbundled one', async (t) => {
  const { NODE_V8_COVERAGE } = process.env
  const env = NODE_V8_COVERAGE === undefined ? {} : { NODE_V8_COVERAGE }
  for (const argv of [['--help'], ['send', '--help'], ['completion'], ['sendd'], ['--version']]) {
    const bundled = await node(t, programPath, ...argv)
    t.true(bundled.out + bundled.err !== '')
    t.deepEqual(bundled, await startProgram(t, process.execPath, [COMPILED, ...argv], { env }).ended())
  }
})

test('bin/zmqnet.js without dist prints "not built yet" and exits with 1', async (t) => {
  const folder = await copyOfCommand(t)
  await rm(join(folder, 'dist'), { recursive: true })
  const { code, out, err } = await node(t, join(folder, 'bin', 'zmqnet.js'), '--version')
  t.is(code, 1)
  t.is(out, '')
  t.is(err, 'zmqnet is not built yet: run "npm start" or "npm run build" in its folder first\n')
})

test('send loads no package that only other commands need, and no add-on but zeromq', async (t) => {
  const folder = await makeFolder(t)
  const [peers, spy] = [join(folder, 'peers.json'), join(folder, 'spy.cjs')]
  // Port 1 is nobody's: the command is ready to send, and tells that nobody is there.
  const alpha = { pid: 0, name: 'alpha', ip_address: '127.0.0.1', port: 1 }
  await writeFile(peers, JSON.stringify({ tick: '100ms', log_level: 2, peers: [alpha] }))
  await writeFile(
    spy,
    "process.on('exit', () => process.stdout.write(JSON.stringify(Object.keys(require.cache))))",
  )
  const argv = ['-p', peers, 'send', '-n', 'alpha', '-t', '10ms', '-r', '0', 'text']
  const { code, out, err } = await node(t, '--require', spy, programPath, ...argv)
  t.is(code, 3, err)
  const paths = (JSON.parse(out) as string[]).map((path) => path.replaceAll('\\', '/'))
  const packagesOf = (files: string[]) => files.map((path) => /.*\/node_modules\/([^/]+)/.exec(path)?.[1])
  t.deepEqual(packagesOf(paths.filter((path) => path.endsWith('.node'))), ['zeromq'])
  for (const name of ['winston', 'prom-client', 'dns-packet', '@opentelemetry'])
    t.false(packagesOf(paths).includes(name), name)
})

test('the bundled handle --url calls a web server over HTTPS, as in version 0.9', async (t) => {
  if (skipsWithout(t, 'openssl')) return
  const { ca, cert, key } = certificateIn(await makeFolder(t))
  const server = createServer({ cert: await readFile(cert), key: await readFile(key) }, (_, response) =>
    response.setHeader('content-type', 'application/json').end('42'),
  )
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const argv = [
    'handle',
    'ask',
    '--bind',
    '127.0.0.1:0',
    '--url',
    `https://127.0.0.1:${server.address().port}`,
  ]
  const worker = startProgram(t, process.execPath, [programPath, ...argv], {
    env: { NODE_EXTRA_CA_CERTS: ca },
  })
  const [, seed] = await worker.until(() => /listens on (\S+)\s/.exec(worker.output), 'its address')
  const { out, err } = await node(t, programPath, 'call', 'ask', '--seed', seed)
  t.is(out, '42\n', err)
})

test('serve answers its first /metrics request after an upgrade has removed its files, as in version 0.9', async (t) => {
  const folder = await copyOfCommand(t)
  const argv = [join(folder, 'bin', 'zmqnet.js'), 'serve', '--json', '--bind', '127.0.0.1:0', '--http', '0']
  const [, url] = await startProgram(t, process.execPath, argv).until(
    (out) => /"url":"(.*?)"/.exec(out),
    'its URL',
  )
  await rm(join(folder, 'dist'), { recursive: true })
  t.regex(await (await fetch(`${url}/metrics`)).text(), /^zmqnet_/m)
})
