/**
 * The library as it is published: what package.json names can be required and imported, with types for both.
 * All other tests import what tsc compiled.
 */

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { publint } from 'publint'
import { VERSION } from '../src/node/member/local-metadata.ts'
import { pathsUnder } from './house/source-file.ts'
import { runOk, runToEnd } from './support/child.ts'
import { IS_QUICK } from './support/long.ts'
import { skipsWithout } from './support/skip.ts'

const require = createRequire(import.meta.url)

const COMPILED = {
  zmqnet: '../src/index.js',
  'zmqnet/sim': '../src/sim/index.js',
  'zmqnet/socket.io': '../src/integrations/socket.io/adapter.js',
  'zmqnet/etcd': '../src/integrations/etcd/store.js',
  'zmqnet/postgres': '../src/integrations/postgres/store.js',
  'zmqnet/http': '../src/integrations/http/server.js',
}

/** The list of the README, an entry without an address of its own, and the integrations with a contract. */
const PROGRAM = `
import { type Client, createNode, type Node, type PeersConfig, type RemoteError, ZmqnetError } from 'zmqnet'
import { serveHttp } from 'zmqnet/http'
import { bridgeMqtt, serveMqtt } from 'zmqnet/mqtt'
import { ZmqnetClient, ZmqnetServer } from 'zmqnet/nest'
import { simulate } from 'zmqnet/sim'
import { createAdapter } from 'zmqnet/socket.io'
import { ZmqnetProvider } from 'zmqnet/yjs'
const peers: PeersConfig = {
  log_level: 'warn',
  peers: [
    { pid: 1, name: 'alpha', address: '127.0.0.1:7001' },
    { pid: 2, name: 'bravo', ip_address: '127.0.0.1', port: 7002 },
  ],
}
export const start = () => createNode({ name: 'alpha', peers })
export const code = (error: unknown): string => (error instanceof ZmqnetError ? error.code : '')
export const thrown = (error: ZmqnetError): RemoteError => error.remote ?? error
// @ts-expect-error: a name is a text
export const wrong = () => createNode({ name: 1 })
export const cluster = () => simulate({ seed: 1, nodes: ['alpha'] })
export const adapter = async () => createAdapter(await start())
export const url = async (): Promise<string> => (await serveHttp(await start(), { port: 9100 })).url
export const confirm = (provider: ZmqnetProvider): Promise<void> => provider.confirmed('majority')
interface Contract {
  square(number: number): number
  alarm: string
}
export const handleOf = (node: Node<Contract>) => node.handle.bind(node)
const integrate = (node: Node<Contract>, client: Client<Contract>, doc: ZmqnetProvider['doc']) => [
  new ZmqnetServer(node, { group: 'mail' }),
  new ZmqnetClient(node),
  new ZmqnetClient(client),
  new ZmqnetClient({ node }),
  new ZmqnetProvider(node, 'settings', doc),
  createAdapter(node),
  serveHttp(node),
  serveMqtt(node),
  bridgeMqtt(node, 'mqtt://127.0.0.1', { topics: 'alarm' }),
]
`

/** A package in which zmqnet is installed. */
function packageOf(t: ExecutionContext, type: 'commonjs' | 'module'): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-package-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(resolve('.'), join(folder, 'node_modules', 'zmqnet'), 'junction')
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type }))
  return folder
}

for (const [name, source] of Object.entries(COMPILED)) {
  test(`require and import of ${name} give identical values for all exports of its source`, async (t) => {
    const required = require(name) as Record<string, unknown>
    const imported = (await import(name)) as Record<string, unknown>
    const names = Object.keys((await import(source)) as object).sort()
    t.deepEqual(Object.keys(required).sort(), names)
    for (const each of names) t.is(imported[each], required[each])
  })
}

test('each class that the bundles export has a name property equal to its export name', async (t) => {
  const entries = Object.keys(readJson('package.json').exports).filter((path) => !path.endsWith('.json'))
  const names = entries.map((path) => `zmqnet${path.slice(1)}`)
  // The entry for Yjs is loaded in one way only, because Yjs warns of its second copy.
  const required = names.filter((name) => name !== 'zmqnet/yjs').map((name) => require(name))
  const modules = [...required, ...(await Promise.all(names.map((name) => import(name))))]
  const exported = modules.flatMap(Object.entries).filter(([, value]) => typeof value === 'function')
  const classes = exported.filter(([name]) => /^[A-Z]/.test(name))
  t.true(classes.some(([name]) => name === 'ZmqnetError'))
  t.deepEqual(
    classes.map(([, value]) => value.name),
    classes.map(([name]) => name),
  )
})

test('no bundle renames the class ZmqnetError', (t) => {
  const files = ['dist/command', 'dist/library'].flatMap((folder) =>
    pathsUnder(folder, '.js').concat(pathsUnder(folder, '.cjs')),
  )
  const classes = files.flatMap(
    (path) => readFileSync(path, 'utf8').match(/\w*ZmqnetError = class \w*/g) ?? [],
  )
  t.true(classes.length >= 2)
  t.deepEqual(new Set(classes), new Set(['ZmqnetError = class extends']))
})

test("an error from import('zmqnet/sim') is an instance of the ZmqnetError from require('zmqnet')", async (t) => {
  const { ZmqnetError } = require('zmqnet') as typeof import('../src/index.ts')
  const { simulate } = (await import('zmqnet/sim' as string)) as typeof import('../src/sim/index.ts')
  const cluster = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  t.teardown(() => cluster[Symbol.asyncDispose]())
  const refused = cluster.node('alpha').call('nothing', undefined, { to: 'bravo' })
  const error = await cluster.settle(
    refused.then(
      () => undefined,
      (reason: unknown) => reason,
    ),
  )
  t.true(error instanceof ZmqnetError)
  t.is((error as { code?: string }).code, 'UNKNOWN_VERB')
})

test('the bundled serveHttp() serves the live page as one HTML document with inline style and script', async (t) => {
  await using node = await require('zmqnet').createNode({ name: 'alpha', bind: '127.0.0.1:0' })
  const { url } = await require('zmqnet/http').serveHttp(node, { port: 0 })
  const page = await (await fetch(url)).text()
  t.regex(page, /<style>.*#summary.*<\/style>.*<script>.*mesh\.json.*<\/script>/s)
})

/** Yjs has two copies, and warns when a program loads both. */
const SHARING = `
async function share({ createNode }, { ZmqnetProvider }, Y) {
  const node = await createNode({ name: 'alpha', bind: '127.0.0.1:0' })
  const provider = new ZmqnetProvider(node, 'settings', new Y.Doc())
  provider.doc.getMap('limits').set('perMinute', 600)
  await provider.confirmed()
  await node.close()
  console.log('shared')
}
`
const LOADING = {
  require: `share(require('zmqnet'), require('zmqnet/yjs'), require('yjs'))`,
  import: `share(await import('zmqnet'), await import('zmqnet/yjs'), await import('yjs'))`,
}

for (const [how, code] of Object.entries(LOADING)) {
  test(`ZmqnetProvider uses the same copy of Yjs as a program that loads it with ${how}`, async (t) => {
    const folder = packageOf(t, how === 'import' ? 'module' : 'commonjs')
    symlinkSync(resolve('node_modules/yjs'), join(folder, 'node_modules', 'yjs'), 'junction')
    writeFileSync(join(folder, 'app.js'), SHARING + code)
    t.like(await runOk(process.execPath, ['app.js'], { cwd: folder }), { out: 'shared\n', err: '' })
  })
}

test('the main bundle does not require the optional packages for Yjs and Socket.IO', (t) => {
  t.notRegex(readFileSync('dist/library/zmqnet.js', 'utf8'), /require\("(yjs|y-protocols|socket\.io)/)
})

test('the bundles inline only our code and @noble/ciphers with its license, and load only declared packages', (t) => {
  const { dependencies, optionalDependencies, peerDependencies } = readJson('package.json') as Manifest
  const text = ['dist/command', 'dist/library']
    .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    .filter((path) => path.endsWith('js'))
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n')
  const found = (pattern: RegExp) => new Set([...text.matchAll(pattern)].map(([, name]) => name))
  // esbuild writes the path of each file above its code. "late" and "lazy" mark our generated getters.
  t.deepEqual(
    found(/^\/\/ (?!late:|lazy:)(?:\S*node_modules\/)?((?:@\w+\/)?[^/\s]+)\/\S+$/gm),
    new Set(['dist', '@noble/ciphers']),
  )
  const license = readFileSync('node_modules/@noble/ciphers/LICENSE', 'utf8').replace(/[“”]/g, '"')
  t.is(text.split(license).length, text.split('function hsalsa(').length)
  t.deepEqual(
    [...found(/(?:\brequire|\(__filename\))\("(?!node:|\.)((?:@[^/]+\/)?[^/"]+)/g)].sort(),
    Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies }).sort(),
  )
})

test('the library bundle has no dynamic import(), which Jest does not support in CommonJS', (t) => {
  t.notRegex(readFileSync('dist/library/zmqnet.js', 'utf8'), /\bimport\(/)
})

/** A test of the public types, as a program that imports the package. */
function asProgram(path: string): string {
  return readFileSync(path, 'utf8')
    .replace(/'[./]+src\/index\.ts'/, "'zmqnet'")
    .replace(/'[./]+src\/integrations\/(\w+)\/\w+\.ts'/g, "'zmqnet/$1'")
    .replace(/'[./]+src\/sim\/index\.ts'/, "'zmqnet/sim'")
    .replace("import test from 'ava'", 'declare function test(title: string, run: (t: any) => void): void')
}

// Most users have version 5, which refuses some programs that our version accepts.
for (const compiler of IS_QUICK ? ['typescript'] : ['typescript', 'typescript-5']) {
  test(`CommonJS and ES module programs type-check against the package with ${compiler}`, async (t) => {
    const folder = packageOf(t, 'commonjs')
    for (const name of ['zod', 'valibot'])
      symlinkSync(resolve('node_modules', name), join(folder, 'node_modules', name), 'junction')
    const contracts = pathsUnder('test', 'contract.test.ts').map((path, n) => [`${n}.ts`, asProgram(path)])
    const files = Object.fromEntries([['common.ts', PROGRAM], ['module.mts', PROGRAM], ...contracts])
    for (const [name, code] of Object.entries(files)) writeFileSync(join(folder, name), code)
    const tsc = resolve('node_modules', compiler, 'bin/tsc')
    const options = ['--noEmit', '--declaration', '--strict', '--module', 'nodenext', '--target', 'es2023']
    const types = ['--skipLibCheck', '--types', 'node', '--typeRoots', resolve('node_modules/@types')]
    const argv = [tsc, ...options, ...types, ...Object.keys(files)]
    t.like(await runToEnd(process.execPath, argv, { cwd: folder }), { out: '', code: 0 })
  })
}

test('VERSION equals the version in package.json', (t) => {
  t.is(VERSION, JSON.parse(readFileSync('package.json', 'utf8')).version)
})

test('publint reports no problem with the package', async (t) => {
  const { messages } = await publint({ pkgDir: '.', pack: false, strict: true })
  t.deepEqual(messages, [])
})

interface Manifest {
  readonly dependencies: object
  readonly optionalDependencies: object
  readonly peerDependencies: object
  readonly files: readonly string[]
}
interface LockFile {
  readonly packages: Readonly<Record<string, { readonly dev?: boolean }>>
}

function readJson(path: string): unknown {
  return JSON.parse(readFileSync(path, 'utf8'))
}

function sizeOf(path: string): number {
  const stat = statSync(path)
  if (!stat.isDirectory()) return stat.size
  return readdirSync(path).reduce((sum, name) => sum + sizeOf(join(path, name)), 0)
}

test("the README's package count and install size are within 10% of the real values", (t) => {
  if (skipsWithout(t, 'Linux binaries')) return
  const [, packages, megabytes] =
    /brings about (\d+) packages\. Together they take\s\[(\d+) MiB/.exec(readFileSync('README.md', 'utf8')) ??
    []
  const locked = Object.entries((readJson('package-lock.json') as LockFile).packages)
  const brought = locked.flatMap(([path, { dev }]) => (path === '' || dev || !existsSync(path) ? [] : [path]))
  // The number depends on the system, and on which versions npm can share.
  t.true(Math.abs(brought.length - Number(packages)) < brought.length / 10, `it brings ${brought.length}`)
  const { files } = readJson('package.json') as Manifest
  const size = [...files, ...brought].reduce((sum, path) => sum + sizeOf(path), 0) / 2 ** 20
  t.true(Math.abs(size - Number(megabytes)) < size / 10, `it takes ${size.toFixed(1)} MiB`)
})
