/**
 * The schema of the PostgreSQL engine: who creates it, its format, hostile input, and its bounds.
 */

import { readFileSync } from 'node:fs'
import { commitCall } from '../../../src/integrations/postgres/calls.ts'
import { postgresSql, postgresStore } from '../../../src/integrations/postgres/store.ts'
import { followed } from '../../features/store/engine-suite.ts'
import { errorOf, LogLines, peersOf, startNode, temporaryFolder } from '../../support/mesh.ts'
import { get, MS, postgresTests, put } from './scene.ts'

const { check, scene } = postgresTests()
const PATIENT = { deadline: MS }

async function nodeWith(t, store) {
  return await startNode(t, { name: 'a', peers: await peersOf(['a']), store, log: new LogLines() })
}

check(
  '30 engines can create the schema concurrently with their first commits, and a read creates none',
  async (t) => {
    const engines = Array.from({ length: 30 }, () => scene.engine(t, 'thirty'))
    t.is(await get(engines[0], 'a'), undefined)
    t.deepEqual(await scene.sql("select 1 from pg_namespace where nspname = 'zmqnet_thirty'"), [])
    const commits = await Promise.all(engines.map((engine, index) => put(engine, `key${index}`)))
    t.is(new Set(commits.map(({ revision }) => revision)).size, 30)
  },
)

check('a role without the CREATE privilege can use a schema that was set up with postgresSql', async (t) => {
  const role = `o'h "no"; --`
  await scene.sql(`create role "o'h ""no""; --" login`)
  const engine = scene.engine(t, 'granted', { url: scene.urlOf(role) })
  await t.throwsAsync(put(engine, 'a'), { code: 'STORE_FAILED', message: /zmqnet store sql/ })
  const sql = postgresSql({ network: 'granted', role })
  await scene.sql(`alter default privileges revoke execute on functions from public; ${sql} ${sql}`)
  const { revision } = await put(engine, 'a', 'one')
  t.is(await get(engine, 'a'), 'one')
  t.deepEqual(await followed(engine, 0, revision), [[1, { a: 'one' }]])
})

check(
  "the engine sets up an empty schema that its role owns, regardless of the role's default settings",
  async (t) => {
    const defaults = [
      'default_transaction_isolation = serializable',
      'standard_conforming_strings = off',
      'array_nulls = off',
      'bytea_output = escape',
      'synchronous_commit = off',
      "timezone = 'Asia/Tokyo'",
      'datestyle = German',
    ].map((setting) => `alter role owner set ${setting};`)
    await scene.sql(`create role owner login; create schema "Own" authorization owner; ${defaults.join('')}`)
    const engine = scene.engine(t, 'any', { url: scene.urlOf('owner'), schema: 'Own' })
    t.is(await get(engine, 'a'), undefined)
    await put(engine, 'a')
    await scene.beforeCommit(
      'Own',
      `assert current_setting('synchronous_commit') = 'on';
     assert current_setting('transaction_isolation') = 'read committed'`,
    )
    await put(engine, 'a', 'one')
    const other = scene.engine(t, 'other', { url: scene.urlOf('postgres'), schema: 'Own' })
    t.is(await get(other, 'a'), 'one')
    t.regex(engine.primary, /^\d{4}-/)
    t.is(other.primary, engine.primary)
  },
)

check("a schema that contains an application's table gives STORE_FAILED, and is not modified", async (t) => {
  await scene.sql('create schema taken authorization shop; create table taken.log as select 7 as revision')
  const error = await errorOf(t, put(scene.engine(t, 'any', { schema: 'taken' }), 'a'))
  t.like(error, { code: 'STORE_FAILED', outcome: 'rejected' })
  t.regex(error.message, /a whole schema of its own/)
  t.deepEqual(await scene.sql("select tablename from pg_tables where schemaname = 'taken'"), [['log']])
})

check('a recorded store of format 1 opens, and a newer format is refused', async (t) => {
  await scene.sql(`set role shop; ${readFileSync('test/integrations/postgres/format-1.sql', 'utf8')}`)
  const node = await nodeWith(t, postgresStore({ url: scene.urlOf(), schema: 'recorded' }))
  t.like((await node.store.list('', PATIENT)).entries, {
    0: { key: 'flags/beta', value: { share: 0.5 } },
    1: { key: 'logo', value: Buffer.of(0, 255) },
    length: 2,
  })
  await node.store.put('new', 1, PATIENT)
  await node.close()
  const engine = scene.engine(t, 'any', { schema: 'recorded' })
  t.deepEqual((await followed(engine, 4, 5))[0], [5, { 'k/gone': undefined }])
  await put(scene.engine(t, 'today'), 'a')
  const functionsOf = (schema) =>
    scene.sql(`select proname, prosrc from pg_proc where pronamespace = '${schema}'::regnamespace order by 1`)
  t.deepEqual(
    await functionsOf('zmqnet_today'),
    await functionsOf('recorded'),
    'change only under a new name',
  )

  const refusal = { code: 'STORE_FAILED', message: /format 2.*; upgrade zmqnet$/ }
  for (const change of [
    'update recorded.zmqnet set format = 2',
    'drop function recorded.read_1(bytea[], bytea[], int[])',
  ]) {
    await scene.sql(change)
    await t.throwsAsync(get(engine, 'a'), refusal)
    await t.throwsAsync(put(engine, 'a'), refusal)
  }
})

check('a missing SQL function is recreated, and the existing data stays readable', async (t) => {
  const engine = scene.engine(t, 'older')
  await put(engine, 'a', 'one')
  await scene.sql('drop function zmqnet_older.read_1(bytea[], bytea[], int[])')
  t.is(await get(engine, 'a'), 'one')
})

check('SQL metacharacters in keys, values and network names are treated as plain data', async (t) => {
  const texts = [
    "'); select 1/0; --",
    '$$',
    '$setup$',
    '"}',
    '\\',
    '\\x00',
    '\0',
    'NULL',
    '{a,b}',
    '%_',
    '\ufeff😀',
  ]
  for (const network of [texts.join(''), `${'x'.repeat(60)}1`, `${'x'.repeat(60)}2`]) {
    const engine = scene.engine(t, network)
    const commits = await Promise.all(texts.map((text) => put(engine, text, text)))
    t.is(commits.at(-1).revision, texts.length)
    t.deepEqual(await Promise.all(texts.map((text) => get(engine, text))), texts)
    t.deepEqual(
      await followed(engine, 0, texts.length),
      texts.map((text, index) => [index + 1, { [text]: text }]),
    )
  }
})

check('the history keeps 64 MiB, and follow() yields "gone" for an earlier revision', async (t) => {
  const engine = scene.engine(t, 'history')
  for (const key of ['a', 'b', 'c']) await put(engine, key)
  // As if the second commit had nearly 64 MiB.
  await scene.sql(`update zmqnet_history.log set total = total + ${2 ** 26 - 1000} where revision > 1`)
  t.is((await followed(engine, 0, 3)).length, 3)
  await put(engine, 'd', 'x'.repeat(2 ** 18))
  t.is(await followed(engine, 0, 4), 'gone')
  t.is((await followed(engine, 1, 4)).length, 3)
  t.is(await followed(engine, 5, 6), 'gone')
})

check(
  'a commit trims the history without reading the dead rows that an open transaction keeps',
  async (t) => {
    await put(scene.engine(t, 'dead'), 'a')
    const report = await scene.client()
    t.teardown(() => report.end())
    await report.query('begin; select txid_current()')
    // With rows of 64 KiB, the history has room for 1,024.
    await scene.sql(`insert into zmqnet_dead.log select n, n * 65536::bigint, '' from generate_series(2, 22000) n;
    delete from zmqnet_dead.log where revision <= 20000`)
    const write = { key: 'b', value: Buffer.alloc(2 ** 18) }
    const { text, values } = commitCall([{ conditions: [], writes: [write] }], undefined)
    const member = await scene.client()
    t.teardown(() => member.end())
    await member.query('begin; set search_path = zmqnet_dead')
    await member.query(`select from ${text}`, values)
    const { rows } = await member.query(`select pg_stat_get_xact_tuples_returned('log_pkey'::regclass) n`)
    const entries = rows[0].n
    await member.query('commit')
    t.true(Number(entries) < 10_000, `it read ${entries} entries of the index`)
    t.deepEqual(await scene.sql('select min(revision), count(*) from zmqnet_dead.log'), [['20981', '1021']])
  },
)

check('the server cuts off a batch of reads after 1 MiB, and the engine requests the rest', async (t) => {
  const engine = scene.engine(t, 'large')
  const value = 'x'.repeat(2 ** 18)
  await put(engine, 'a', value)
  const all = (item) => `array_fill(${item}, array[20])`
  const call = `read_1(${all("'a'::bytea")}, ${all("'b'::bytea")}, ${all(1)})`
  t.deepEqual(
    await scene.sql(`set search_path = zmqnet_large; select count(*) from ${call} where k = '61'`),
    [['4']],
  )
  const values = await Promise.all(Array.from({ length: 20 }, () => get(engine, 'a')))
  t.true(values.every((each) => each === value))
})

check(
  'a commit with isUrgent overtakes queued commits, which are sent in batches of limited size',
  async (t) => {
    const engine = scene.engine(t, 'urgent')
    await put(engine, 'first')
    const large = Array.from({ length: 8 }, (_, index) => put(engine, `k${index}`, 'x'.repeat(2 ** 18)))
    t.is((await put(engine, 'renewal', 'v', { isUrgent: true })).revision, 2)
    await Promise.all(large)
    const batches = 'select count(distinct xmin::text) from zmqnet_urgent.log where revision > 1'
    t.deepEqual(await scene.sql(batches), [['2']])
  },
)

check('an export from LMDB imports into PostgreSQL', async (t) => {
  const from = await nodeWith(t, { dir: temporaryFolder(t) })
  const values = { 'a\0': new Date(7), bytes: Buffer.of(0, 255), text: "it's" }
  await from.store.transaction({ put: values }, PATIENT)
  const token = await from.store.lock('job', (lock) => lock.token)
  const to = await nodeWith(t, postgresStore({ url: scene.urlOf(), schema: 'imported' }))
  t.deepEqual(await to.store.import(from.store.export(PATIENT), PATIENT), { keys: 3 })
  const { entries } = await to.store.list('', PATIENT)
  t.deepEqual(Object.fromEntries(entries.map(({ key, value }) => [key, value])), values)
  t.true((await to.store.lock('job', (lock) => lock.token)) > token)
})

check('a full disk makes jobs.add fail with QUEUE_FULL', async (t) => {
  const { store, jobs } = await nodeWith(t, postgresStore({ url: scene.urlOf(), schema: 'filled' }))
  await store.put('a', 1, PATIENT)
  await scene.beforeCommit('filled', "raise 'could not extend file' using errcode = 'disk_full'")
  await t.throwsAsync(jobs.add('mail', 1, PATIENT), { code: 'QUEUE_FULL', message: /the disk of .* is full/ })
})
