/** The flags that say where a store is, the values of the store as text, and the file of a backup. */

import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import fc from 'fast-check'
import { writeBackup } from '../../src/cli/shared/files.ts'
import { readValue, textOf } from '../../src/cli/store/values.ts'
import { ZmqnetError } from '../../src/errors.ts'
import { systemHas } from '../support/skip.ts'
import { createFakeIo, createFakeNode, eventsOf, type FakeSettings, runFake } from './fake-io.ts'
import { makeFolder } from './processes.ts'

/** The options with which `serve` makes its node. An engine for a database is replaced by its options. */
async function served(flags: string, settings: FakeSettings = {}) {
  let options = {}
  const createNode = async (given) => {
    options = given
    return createFakeNode({})
  }
  const library = { createNode, etcdStore: (given) => given, postgresStore: (given) => given }
  const { out, err } = await runFake(['serve', ...flags.split(' '), '-u', '1ms'], { library, ...settings })
  return { ...options, output: out + err }
}

test('serve --store accepts no value (the state folder), a folder or an etcd URL', async (t) => {
  t.like(await served('--store'), { store: true, storeId: undefined })
  t.like(await served('--store data --store-id 00ff'), { store: { dir: 'data' }, storeId: '00ff' })
  t.like(await served('--store-id 00ff'), { store: undefined, storeId: '00ff' })
  t.deepEqual((await served('--store etcd://a:1,b')).store, { hosts: ['a:1', 'b:2379'] })
  t.deepEqual((await served('--store etcds://a:1/p')).store, { hosts: ['a:1'], prefix: 'p/', tls: true })
})

test('serve --store accepts an existing folder even if its name looks like an address', async (t) => {
  const dir = join(await makeFolder(t), 'a;dbname=shop')
  t.regex((await served(`--store ${dir}`)).output, /looks like an address/)
  await mkdir(dir)
  t.deepEqual((await served(`--store ${dir}`)).store, { dir })
})

test('serve --store accepts a PostgreSQL URL, with an optional --postgres-schema', async (t) => {
  for (const url of ['postgres://shop@db/shop', 'postgresql://shop:hunter2@db/shop?sslmode=require']) {
    t.deepEqual((await served(`--store ${url}`)).store, { url })
    t.deepEqual((await served(`--store ${url} --postgres-schema s`)).store, { url, schema: 's' })
  }
})

test('serve passes the TLS files and the password to etcdStore, and does not print the password', async (t) => {
  const { store, output } = await served(
    '--store etcd://a:1 --etcd-ca ca --etcd-cert cert --etcd-key key --etcd-user root --json',
    { env: { ZMQNET_ETCD_PASSWORD: 'hunter2' } },
  )
  const tls = { ca: 'ca', cert: 'cert', key: 'key' }
  t.deepEqual(store, { hosts: ['a:1'], tls, username: 'root', password: 'hunter2' })
  t.notRegex(output, /hunter/)
})

test('invalid store arguments of serve, store and lock exit with 2 and a usage error', async (t) => {
  for (const [line, message] of [
    ['serve --store ', /--store: expected a folder/],
    ['serve --store=', /--store: expected a folder/],
    ['serve --store redis://a:1', /looks like an address/],
    ['serve --store data --etcd-ca ca', /--etcd-ca needs --store etcd/],
    ['serve --store data --postgres-schema s', /--postgres-schema needs --store postgres/],
    ['serve --store etcd://a --etcd-cert cert', /go together/],
    ['serve --store etcd://a --etcd-user root', /ZMQNET_ETCD_PASSWORD/],
    [
      'store',
      /needs an action: get, put, delete, list, watch, increment, touch, unlock, export, import, sql\nSee: zmqnet store --help/,
    ],
    ['store get a --store', /needs a folder/],
    ['store get a --store data', /There is no store in data/],
    ['store get a --store data --seed a:1', /leave out --seed/],
    ['store get a --store-id 00ff', /--store-id needs --store/],
    ['store put a 1 --if-revision 1.5', /is not a revision/],
    ['store put a', /Standard input is empty/],
    ['lock a', /The name goes before --/],
    ['lock a true', /The name goes before --/],
    ['lock -- a true', /The name goes before --/],
    ['lock a -- ./no-such-program', /Cannot run/],
  ] as const) {
    const { err, exitCode } = await runFake(line.split(' '))
    t.is(exitCode, 2, line)
    t.regex(err, message)
  }
})

test('any value that store get prints round-trips through store put', async (t) => {
  const tricky = ['42', '-', '', 'true', '"a"', '{"a":1}', '{a', 'a\n', 'a\r', '\ufeffa', '\u001b[0m', ' 1 ']
  const leaf = fc.oneof(
    fc.constantFrom(...tricky, null, 1.5, 2n ** 63n, -(2n ** 60n), { base64: 'not it' }),
    fc.string({ unit: 'binary' }),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  )
  const value = fc.oneof(leaf, fc.array(leaf.map((item) => ({ item }))))
  const property = fc.asyncProperty(value, fc.boolean(), async (stored, isTTY) => {
    const io = createFakeIo([], { isTTY })
    t.deepEqual(await readValue(createFakeIo([], { input: `${textOf(stored, io, 2)}\n` }), undefined), stored)
    t.deepEqual(await readValue(io, textOf(stored, io)), stored)
    t.notRegex(textOf(stored, io), /\n/)
  })
  await fc.assert(property, { seed: 34, numRuns: 300 })
})

test('writeBackup keeps the old file if the export fails, and writes a new one with mode 600', async (t) => {
  const folder = await makeFolder(t)
  const path = join(folder, 'backup')
  await writeFile(path, 'good\n', { mode: 0o644 })
  async function* broken() {
    yield 'half\n'
    throw new ZmqnetError({ code: 'STORE_UNAVAILABLE', message: 'Gone' })
  }
  await t.throwsAsync(writeBackup(path, broken()), { code: 'STORE_UNAVAILABLE' })
  t.deepEqual([await readdir(folder), await readFile(path, 'utf8')], [['backup'], 'good\n'])
  await writeBackup(path, eventsOf(['a\n', 'b\n']))
  t.is(await readFile(path, 'utf8'), 'a\nb\n')
  if (systemHas('file modes')) t.is((await stat(path)).mode & 0o777, 0o600)
  await t.throwsAsync(writeBackup(folder, eventsOf([])), { message: /it is not a file/ })
  await t.throwsAsync(writeBackup(join(folder, 'no', 'b'), eventsOf([])), { message: /no such file/ })
})
