/**
 * The files of the guide to NestJS compile as CommonJS, and do what the guide says. Nest is real, on Fastify.
 * Terminus, Jest and the package for tests of Nest are not installed, so small doubles take their place.
 */

import 'reflect-metadata'
import { EventEmitter, once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ClientProxyFactory } from '@nestjs/microservices'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import test from 'ava'
import * as zmqnet from '../../../src/index.ts'
import * as nest from '../../../src/integrations/nest/index.ts'
import * as postgres from '../../../src/integrations/postgres/store.ts'
import { runToEnd } from '../../support/child.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../../support/postgres.ts'
import { blocksIn, ENTRIES } from '../blocks.ts'
import { networkOf } from '../page.ts'

const PAGE = 'docs/guides/nestjs.md'
const require = createRequire(import.meta.url)
const folder = mkdtempSync(join(tmpdir(), 'zmqnet-nest-'))

/** Those of a project from `nest new`. */
const OPTIONS = {
  target: 'es2023',
  module: 'nodenext',
  isolatedModules: true,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
  strict: true,
  skipLibCheck: true,
  types: ['node'],
}

class HealthCheckService {
  check = (checks) => checks[0]()
}
class MicroserviceHealthIndicator {
  async pingCheck(key, options) {
    const proxy = ClientProxyFactory.create(options)
    await proxy.connect()
    await proxy.close()
    return { [key]: 'up' }
  }
}
class TerminusModule {}
const providers = [HealthCheckService, MicroserviceHealthIndicator]
Module({ providers, exports: providers })(TerminusModule)

const create = (root) =>
  NestFactory.create(root, new FastifyAdapter(), { logger: false, abortOnError: false })

const MODULES = {
  zmqnet,
  'zmqnet/nest': nest,
  'zmqnet/postgres': postgres,
  '@nestjs/terminus': { HealthCheckService, MicroserviceHealthIndicator, TerminusModule },
  '@nestjs/testing': {
    Test: {
      createTestingModule: ({ imports: [root] }) => ({
        compile: () => create(root).then((app) => ({ createNestApplication: () => app })),
      }),
    },
  },
}

/** Runs a compiled file with these global names, and gives its exports. */
function load(path, names, modules = {}) {
  const exports = {}
  const find = (name) =>
    name.startsWith('.')
      ? load(join(dirname(path), name), names, modules)
      : (modules[name] ?? MODULES[name] ?? require(name))
  const code = readFileSync(join(folder, `${path}.js`), 'utf8').replace(
    'void bootstrap',
    'exports.started = bootstrap',
  )
  new Function('exports', 'require', ...Object.keys(names), code)(exports, find, ...Object.values(names))
  return exports
}

test.after.always(() => rmSync(folder, { recursive: true }))

test.serial('the files of the NestJS guide compile as a CommonJS project', async (t) => {
  const write = (path, text) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'), 'junction')
  const paths = Object.entries(ENTRIES).map(([name, url]) => [
    name,
    [fileURLToPath(url).replace(/js$/, 'd.ts')],
  ])
  write(
    'tsconfig.json',
    JSON.stringify({ compilerOptions: { ...OPTIONS, paths: Object.fromEntries(paths) } }),
  )
  write('package.json', '{ "type": "commonjs" }')
  write('jest.d.ts', 'declare const beforeEach: any, afterEach: any, it: any, expect: any')
  for (const { code } of blocksIn(PAGE, 'ts')) write(/^\/\/ (.+)/.exec(code)[1], code)
  const { out } = await runToEnd(process.execPath, [resolve('node_modules/typescript/bin/tsc')], {
    cwd: folder,
  })
  t.deepEqual(
    out.split('\n').filter((line) => line !== '' && !/Cannot find module '@nestjs\/te/.test(line)),
    [],
  )
})

test.serial(
  "the NestJS guide's application is healthy, runs a job, and gets an event sent while it was down",
  async (t) => {
    const network = networkOf(t, 'shop')
    const hub = await zmqnet.createNode({ network, store: { dir: join(folder, 'store') }, jobs: true })
    t.teardown(() => hub.close({ drain: 0 }))
    hub.keepFor({ group: 'mail' })
    const printed = new EventEmitter()
    const names = {
      process: { env: { NETWORK: network, PORT: '0' } },
      console: { log: (line) => printed.emit(line) },
    }
    const start = async () => {
      const apps = []
      const factory = { create: async (root) => apps[apps.push(await create(root)) - 1] }
      await load('src/main', names, { '@nestjs/core': { NestFactory: factory } }).started
      t.teardown(() => apps[0].close())
      return apps[0]
    }

    const app = await start()
    const { id } = await hub.jobs.add('remind', { id: 7 })
    t.is(await hub.jobs.result('remind', id), 'reminder for order 7, attempt 1')
    t.deepEqual((await app.inject('/health')).json(), { mesh: 'up' })
    const [order] = await Promise.all([
      app.inject({ method: 'POST', url: '/orders' }),
      once(printed, 'mail for order 1'),
    ])
    t.deepEqual(order.json(), { id: 1 })
    await app.close()

    await hub.publish('order.placed', { id: 2 }, { until: { group: 'mail' } })
    await Promise.all([once(printed, 'mail for order 2'), start()])
  },
)

test.serial(
  "the NestJS guide's worker starts while PostgreSQL is down, then adds its schedule and runs it",
  async (t) => {
    if (skipsWithoutPostgres(t)) return
    const database = await PostgresServer.start(t)
    await database.stop()
    const printed = new EventEmitter()
    const names = {
      process: { env: { NETWORK: networkOf(t, 'shop'), DATABASE_URL: database.url } },
      console: { log: (line) => printed.emit(line) },
    }
    const apps = []
    const createMicroservice = async (root, options) =>
      apps[apps.push(await NestFactory.createMicroservice(root, { ...options, logger: false })) - 1]
    await load('src/worker', names, { '@nestjs/core': { NestFactory: { createMicroservice } } }).started
    t.teardown(() => apps[0].close())

    await database.restart()
    const node = apps[0].get(nest.ZMQNET_NODE)
    const signal = AbortSignal.timeout(HANGS_MS)
    for await (const { changes } of node.store.watch('zmqnet/jobs/cron/', { signal }))
      if (changes.length > 0) break
    t.like(await node.jobs.get('digest', 'daily'), { cron: '0 6 * * *' })
    await Promise.all([once(printed, 'daily digest'), node.jobs.promote('digest', 'daily')])
  },
)

test.serial('the end-to-end test that the NestJS guide shows passes', async (t) => {
  const steps = {}
  const step =
    (name) =>
    (...all) =>
      Object.assign(steps, { [name]: all.at(-1) })
  load('test/app.e2e-spec', {
    process: { env: {} },
    beforeEach: step('before'),
    afterEach: step('after'),
    it: step('it'),
    expect: (actual) => ({ toEqual: (expected) => t.deepEqual(actual, expected) }),
  })
  await steps.before()
  t.teardown(steps.after)
  await steps.it()
})
