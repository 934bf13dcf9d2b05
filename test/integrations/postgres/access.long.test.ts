/**
 * How the PostgreSQL engine gets in: passwords, the modes of TLS, Unix sockets, and the package pg.
 */

import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { inspect } from 'node:util'
import test from 'ava'
import { postgresStore } from '../../../src/integrations/postgres/store.ts'
import { runOk } from '../../support/child.ts'
import { errorOf, LogLines, peersOf, startNode } from '../../support/mesh.ts'
import { certificateIn } from '../../support/mosquitto.ts'
import { PostgresServer, postgresVersion } from '../../support/postgres.ts'
import { get, MS, postgresTests, put } from './scene.ts'

const SOURCE = fileURLToPath(new URL('../../../src', import.meta.url))
const PASSWORD = 'hunter2 @/?%ä'
const folder = mkdtempSync(join(tmpdir(), 'zmqnet-pg-'))
// It has the socket of the server, and is the home in which the default root certificate is sought.
chmodSync(folder, 0o777)
process.env.HOME = folder
test.after.always(() => rmSync(folder, { recursive: true }))
const files = {}

const { check, scene } = postgresTests(() => {
  Object.assign(files, { ours: certificateIn(folder, 'holder'), other: certificateIn(folder, 'other') })
  const access = [
    'local all all trust',
    'hostssl all holder all cert',
    'hostssl all secure all trust',
    'host all shop all md5',
    'host all clear all password',
  ]
  return { password: PASSWORD, tls: files.ours, access, settings: { unix_socket_directories: folder } }
}, ['openssl'])

/** Gives what a program prints that has an `engine`. It must end by itself. */
async function runWith(url, code, { env = {}, source = SOURCE } = {}) {
  const program = `
    import { postgresStore } from '${pathToFileURL(join(source, 'integrations/postgres/store.js'))}'
    const engine = postgresStore({ url: '${url}' }).connect('shop')
    const read = () => engine.read({ from: 'a', limit: 1 }, ${MS})
    ${code}`
  const limits = { deadlineMs: 2 * MS, cwd: folder, env }
  const { out, err } = await runOk(process.execPath, ['--input-type=module', '--eval', program], limits)
  return out + err
}

check('the password comes from the URL, from PGPASSWORD, or from a function at each login', async (t) => {
  await put(scene.engine(t, 'shop'), 'a', 'one')
  const code = 'console.log((await read()).revision); await engine.close()'
  t.is(await runWith(scene.urlOf(), code, { env: { PGPASSWORD: PASSWORD } }), '1\n')
  const tokens = ['expired', PASSWORD]
  const engine = scene.engine(t, 'shop', { url: scene.urlOf(), password: async () => tokens.shift() })
  await t.throwsAsync(get(engine, 'a'), { code: 'STORE_FAILED', message: /refuses the login/ })
  t.is(await get(engine, 'a'), 'one')
  await t.throwsAsync(put(engine, 'a'), { code: 'STORE_FAILED', message: /wants a password; .*PGPASSWORD/ })
})

check('no error, log or status shows a password', async (t) => {
  const failing = () => Promise.reject(new Error('hunter2'))
  const error = await errorOf(t, get(scene.engine(t, 'shop', { password: failing }), 'a'))
  t.regex(error.message, /the function "password" has thrown/)
  const log = new LogLines()
  const store = postgresStore({ url: scene.server.url.replace('hunter2', 'hunter2x') })
  const node = await startNode(t, { name: 'a', peers: await peersOf(['a']), store, log })
  const refusal = await errorOf(t, node.store.put('a', 1, { deadline: MS }))
  t.regex(refusal.message, /refuses the login/)
  const all = [error, refusal, log, node, node.status(), await node.store.status()]
  t.notRegex(inspect(all, { depth: 12, showHidden: true }), /hunter2/)
})

check('if the password function hangs, the error names that function instead of the server', async (t) => {
  let onAsked = () => {}
  const asked = new Promise((resolve) => {
    onAsked = resolve
  })
  const engine = scene.engine(t, 'shop', { password: () => new Promise(onAsked) })
  const patient = errorOf(t, get(engine, 'a'))
  await asked
  // One read ends at its own deadline, the other with the login.
  const errors = [await errorOf(t, engine.read({ from: 'a', limit: 1 }, 1)), await patient]
  for (const { message } of errors) t.regex(message, /the function "password" has not answered/)
})

check("each sslmode verifies the server's certificate and host name as psql does", async (t) => {
  await scene.sql('create role secure login')
  // This role needs TLS. The certificate is for 127.0.0.1, and not for localhost.
  const connects = (host, query) => {
    const url = `postgres://secure@${host}:${scene.server.port}/shop?${query}`
    return get(scene.engine(t, 'absent', { url }), 'a').then(
      () => true,
      ({ code }) => code,
    )
  }
  const [ours, other] = [files.ours, files.other].map(({ ca }) => `sslrootcert=${ca}`)
  const works = ['', 'sslmode=allow', 'sslmode=prefer', 'sslmode=require', `sslmode=verify-ca&${ours}`]
  const fails = ['sslmode=disable', `sslmode=verify-full&${ours}`, ours, 'sslrootcert=system']
  for (const query of [...works, ...fails, `sslmode=require&${other}`, `sslmode=verify-ca&${other}`])
    t.is(await connects('localhost', query), works.includes(query) || 'STORE_FAILED', query)
  t.true(await connects('127.0.0.1', `sslmode=verify-full&${ours}`))
  t.is(await connects('127.0.0.1', 'sslmode=verify-full'), 'STORE_FAILED')
  t.throws(() => connects('localhost', 'sslmode=verify-ca'), {
    code: 'CONFIG',
    message: /sslrootcert=system/,
  })
  mkdirSync(join(folder, '.postgresql'))
  t.teardown(() => rmSync(join(folder, '.postgresql'), { recursive: true }))
  cpSync(files.other.ca, join(folder, '.postgresql', 'root.crt'))
  t.is(await connects('localhost', 'sslmode=require'), 'STORE_FAILED')
})

check(
  'with channel_binding=require, a login without SCRAM-SHA-256-PLUS fails before sending a password',
  async (t) => {
    await scene.sql("create role clear login password 'right'")
    const bound = (url, more) =>
      get(scene.engine(t, 'absent', { url: `${url}?channel_binding=require`, ...more }), 'a')
    if (postgresVersion >= 14) t.is(await bound(scene.server.url), undefined)
    for (const role of ['clear', 'secure'])
      await t.throwsAsync(bound(scene.urlOf(role), { password: 'wrong' }), {
        code: 'STORE_FAILED',
        message: /offers no login with SCRAM-SHA-256-PLUS/,
      })
    t.false(scene.server.log.includes('password authentication failed for user "clear"'))
  },
)

check(
  'channel_binding=require with pg older than 8.14 fails the read instead of crashing the process',
  async (t) => {
    const code = `
    const { default: pg } = await import('${import.meta.resolve('pg')}')
    pg.Client = new Proxy(pg.Client, {
      construct(Client, args) {
        const client = new Client(...args)
        delete client.enableChannelBinding
        return client
      },
    })
    await read().catch((error) => console.log(error.message))`
    t.regex(await runWith(`${scene.urlOf()}?channel_binding=require`, code), /needs pg 8.14 or later/)
  },
)

check(
  'a TLS failure names the other sslmode settings, and sslmode=prefer falls back to plain TCP',
  async (t) => {
    const alternatives = /sslrootcert=FILE, use sslmode=require .* sslmode=disable/
    await t.throwsAsync(get(scene.engine(t, 'a', { tls: true }), 'a'), {
      code: 'STORE_FAILED',
      message: alternatives,
    })
    const { url } = await PostgresServer.start(t)
    const message = /offers no TLS .* sslmode=disable/
    await t.throwsAsync(get(scene.engine(t, 'a', { url, tls: true }), 'a'), { code: 'STORE_FAILED', message })
    t.like(await put(scene.engine(t, 'a', { url: `${url}?sslmode=prefer` }), 'a'), { ok: true })
  },
)

check('a client logs in with its certificate, or over a Unix socket', async (t) => {
  await scene.sql('create role holder login superuser')
  const [url, { ca, cert, key }] = [scene.urlOf('holder'), files.ours]
  const ways = [
    { url, tls: files.ours },
    { url: `${url}?sslrootcert=${ca}&sslcert=${cert}&sslkey=${key}` },
    { url: `${url}?host=${folder}&sslmode=require` },
  ]
  for (const [index, options] of ways.entries())
    t.is((await put(scene.engine(t, 'holder', options), 'a')).revision, index + 1)
  await t.throwsAsync(get(scene.engine(t, 'holder', { url, tls: { ca } }), 'a'), { code: 'STORE_FAILED' })
})

test.serial('without the package pg, STORE_FAILED names the npm install command', async (t) => {
  const shared = ['postgres', 'certificates.js', 'read-fitting.js', 'request-batcher.js', 'socket-options.js']
  const source = join(folder, 'src')
  for (const path of ['errors.js', 'base', ...shared.map((name) => `integrations/${name}`)])
    cpSync(join(SOURCE, path), join(source, path), { recursive: true })
  // Through a link, the node finds its own packages.
  symlinkSync(join(SOURCE, 'node'), join(source, 'node'), 'junction')
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  const code = 'await read().catch((error) => console.log(error.code, error.message))'
  const out = await runWith(`postgres://?host=${encodeURIComponent(folder)}`, code, { source })
  t.regex(out, /^STORE_FAILED the package pg cannot be loaded .*; run npm install pg\n$/)
})
