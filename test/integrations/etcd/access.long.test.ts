/**
 * How the etcd engine gets in: TLS, logins, and the package etcd3.
 */

import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import test from 'ava'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { followed } from '../../features/store/engine-suite.ts'
import { probe, runOk } from '../../support/child.ts'
import { EtcdCluster, hasEtcd } from '../../support/etcd.ts'
import { certificateIn } from '../../support/mosquitto.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { engineFor, etcdTest, put } from './scene.ts'

const SOURCE = fileURLToPath(new URL('../../../src', import.meta.url))
const hasOpenssl = probe('openssl', ['version']).code === 0
const folder = mkdtempSync(join(tmpdir(), 'zmqnet-etcd-access-'))
let secure: EtcdCluster
let plain: EtcdCluster
let tls: { ca: string; cert: string; key: string }

test.before(async () => {
  if (!hasEtcd) return
  const options = { size: 1, electionMs: 100 }
  plain = await EtcdCluster.open({ ...options, flags: ['--bcrypt-cost=4'] })
  if (!hasOpenssl) return
  tls = certificateIn(folder, 'ours')
  secure = await EtcdCluster.open({ ...options, tls, flags: ['--client-cert-auth'] })
})

test.after.always(async () => {
  await Promise.all([plain?.close(), secure?.close()])
  rmSync(folder, { recursive: true })
})

function tlsTest(title, body) {
  etcdTest(title, (t) => {
    if (hasOpenssl) return body(t)
    t.log('skipped: there is no openssl on this machine')
    t.pass()
  })
}

/** Gives what a program prints that has an `engine`. It must end by itself. */
function runWith(options, code, source = SOURCE) {
  const program = `
    import { etcdStore } from '${pathToFileURL(join(source, 'integrations/etcd/store.js'))}'
    const engine = etcdStore(${JSON.stringify(options)}).connect('shop')
    const read = () => engine.read({ from: 'a', limit: 1 }, 30_000)
    ${code}`
  const limits = { deadlineMs: 60_000, cwd: folder }
  return runOk(process.execPath, ['--input-type=module', '--eval', program], limits)
}

tlsTest('etcdStore accepts a TLS client certificate as file paths or as PEM contents', async (t) => {
  const contents = {
    ca: readFileSync(tls.ca),
    cert: readFileSync(tls.cert, 'utf8'),
    key: readFileSync(tls.key),
  }
  const { revision } = await put(engineFor(t, { hosts: secure.hosts, tls, prefix: 'tls/' }), 'a')
  const engine = engineFor(t, { hosts: `https://${secure.hosts[0]}`, tls: contents, prefix: 'tls/' })
  t.deepEqual(await followed(engine, 0, revision), [[revision, { a: 'v' }]])
})

tlsTest(
  'each TLS misconfiguration fails with STORE_FAILED or CONFIG, and the message says what is wrong',
  async (t) => {
    const other = certificateIn(folder, 'other')
    const { hosts } = secure
    const mistakes = [
      [{ hosts, tls: true }, /is not trusted.*check tls.ca/],
      [{ hosts, tls: { ...tls, ca: other.ca } }, /is not trusted.*check tls.ca/],
      [{ hosts: hosts[0].replace('127.0.0.1', 'localhost'), tls }, /is not trusted.*localhost/],
      [{ hosts, tls: { ca: tls.ca } }, /refuses this client.*check tls.cert/],
      [{ hosts, tls: { ...other, ca: tls.ca } }, /refuses this client.*check tls.cert/],
      [{ hosts }, /wants TLS; use https/],
      [{ hosts: plain.hosts, tls }, /does not speak TLS; use http/],
    ]
    for (const [options, message] of mistakes) {
      const error = await t.throwsAsync(put(engineFor(t, options), 'a'), { code: 'STORE_FAILED', message })
      t.is(error.outcome, 'not-sent')
    }
    const message = /tls.key: this is not the key of tls.cert/
    t.throws(() => etcdStore({ hosts, tls: { ...tls, key: other.key } }), { code: 'CONFIG', message })
  },
)

tlsTest(
  'the process exits after engine.close(), even if an etcd host never finishes the TLS handshake',
  async (t) => {
    const silent = await TcpProxy.start(t, Number(secure.hosts[0].split(':')[1]))
    silent.stall()
    const options = { hosts: [`127.0.0.1:${silent.port}`, ...secure.hosts], tls }
    const code = `
    await read()
    const next = engine.follow(0, new AbortController().signal).next()
    await read()
    await engine.close()
    console.log((await next).done)`
    t.like(await runWith(options, code), { out: 'true\n', err: '' })
  },
)

etcdTest(
  'the engine logs in when etcd requires it, renews the login, and reports denials as STORE_FAILED',
  async (t) => {
    const { hosts } = plain
    const user = { hosts, username: 'shop', password: 'sesame', prefix: 'shop/' }
    const engine = engineFor(t, user)
    await put(engine, 'early')
    const setup = [
      ...['user add root:root', 'user grant-role root root', 'user add shop:sesame', 'role add shop'],
      ...['role grant-permission shop --prefix readwrite shop/', 'user grant-role shop shop'],
      ...['role grant-permission shop --prefix read books/', 'auth enable'],
    ]
    for (const command of setup) await plain.control(...command.split(' '))
    await put(engine, 'a')
    // This ends all logins.
    await plain.control('--user=root:root', 'auth', 'disable')
    await plain.control('auth', 'enable')
    const { revision } = await put(engine, 'b')
    t.is((await followed(engine, 0, revision)).length, 3)
    const mistakes = [
      [{ hosts }, /wants a login; give it a username/],
      [{ ...user, password: 'wrong' }, /^etcd refuses the login; check the username and the password$/],
      [{ ...user, prefix: 'bank/' }, /grant-permission ROLE --prefix readwrite bank\/$/],
      [{ ...user, prefix: 'books/' }, /grant-permission ROLE --prefix readwrite books\/$/],
    ]
    for (const [options, message] of mistakes) {
      const error = await t.throwsAsync(put(engineFor(t, options), 'a'), { code: 'STORE_FAILED', message })
      t.is(error.outcome, 'rejected')
    }
  },
)

tlsTest(
  'each new connection reloads the TLS files, and uses the last good ones if a file is missing',
  async (t) => {
    const [own, files] = [certificateIn(folder, 'server'), certificateIn(folder, 'client')]
    const renew = () => {
      for (const name of ['cert', 'key']) cpSync(own[name], files[name])
    }
    const flags = ['--client-cert-auth']
    const { hosts } = await EtcdCluster.start(t, { size: 1, electionMs: 100, tls: own, flags })
    const source = etcdStore({ hosts, tls: files })
    const write = () => {
      const engine = source.connect('shop')
      t.teardown(() => engine.close())
      return put(engine, 'a')
    }
    await t.throwsAsync(write, { message: /is not trusted/ })
    cpSync(own.cert, files.cert)
    await t.throwsAsync(write, { message: /present files cannot be used .*not the key of tls.cert/ })
    renew()
    t.true((await write()).ok)
    rmSync(files.key)
    t.true((await write()).ok)
  },
)

tlsTest(
  'an engine with a client certificate logs in after "auth enable", and warnings() still works',
  async (t) => {
    const flags = ['--client-cert-auth', '--bcrypt-cost=4', '--quota-backend-bytes=1000000']
    const cluster = await EtcdCluster.start(t, { size: 1, electionMs: 100, tls, flags })
    const user = { hosts: cluster.hosts, tls, username: 'shop', password: 'sesame' }
    const [engine, stranger] = ['shop/', 'bank/'].map((prefix) => engineFor(t, { ...user, prefix }))
    await Promise.all([put(engine, 'early', { value: 'v'.repeat(250_000) }), put(stranger, 'early')])
    const setup = [
      ...['user add root:root', 'user grant-role root root', 'user add shop:sesame', 'role add shop'],
      ...['role grant-permission shop --prefix readwrite shop/', 'user grant-role shop shop', 'auth enable'],
    ]
    for (const command of setup) await cluster.control(...command.split(' '))
    await t.notThrowsAsync(Promise.all([...'abcdef'].map((key) => put(engine, key))))
    await t.throwsAsync(put(stranger, 'a'), { code: 'STORE_FAILED', message: /grant-permission/ })
    t.like(await engine.warnings(30_000), [{ kind: 'compaction' }])
  },
)

test.serial(
  'if the package etcd3 is missing or incomplete, STORE_FAILED names the matching remedy',
  async (t) => {
    for (const path of [
      'errors.js',
      'base',
      'integrations/etcd',
      'integrations/certificates.js',
      'integrations/read-fitting.js',
      'integrations/socket-options.js',
    ])
      cpSync(join(SOURCE, path), join(folder, 'src', path), { recursive: true })
    // Through a link, the node finds its own packages.
    symlinkSync(join(SOURCE, 'node'), join(folder, 'src', 'node'), 'junction')
    writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
    const unused = await TcpProxy.start(t, 0)
    unused.cut()
    const code = 'await read().catch((error) => console.log(error.code, error.message))'
    const { out } = await runWith({ hosts: `127.0.0.1:${unused.port}` }, code, join(folder, 'src'))
    t.regex(out, /^STORE_FAILED the package etcd3 cannot be loaded .*; run npm install etcd3@1.1.2\n$/)

    // A traced build has the package, but not its .proto files.
    const etcd3 = join(folder, 'node_modules', 'etcd3')
    for (const path of ['package.json', 'lib'])
      cpSync(join('node_modules', 'etcd3', path), join(etcd3, path), { recursive: true })
    symlinkSync(resolve('node_modules'), join(etcd3, 'node_modules'), 'junction')
    const traced = await runWith({ hosts: `127.0.0.1:${unused.port}` }, code, join(folder, 'src'))
    t.regex(traced.out, /^STORE_FAILED the package etcd3 cannot be loaded .*; a build has left out /)
    t.notRegex(traced.out, /npm install/)
  },
)
