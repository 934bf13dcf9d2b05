/** The command line on real servers of PostgreSQL. */

import { join } from 'node:path'
import test from 'ava'
import { connect, createNode } from '../../src/index.ts'
import { postgresStore } from '../../src/integrations/postgres/store.ts'
import { makeFolder, zmqnet } from '../cli/processes.ts'
import { HANGS_MS } from '../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../support/postgres.ts'

const PASSWORD = 'hunter2'
const FINDINGS = /^(?=.*different primaries)(?=.*fsync = off)/s
const WAIT = { deadline: HANGS_MS }

test('store export and import move a store from a folder into a PostgreSQL schema created by store sql', async (t) => {
  if (skipsWithoutPostgres(t)) return
  const [server, folder] = await Promise.all([PostgresServer.start(t, { password: PASSWORD }), makeFolder(t)])
  const run = async (line: string, ...words: string[]) => {
    const ended = await zmqnet(t, [...line.split(' '), ...words], { env: { PGPASSWORD: PASSWORD } })
    t.notRegex(ended.out + ended.err, /hunter/)
    return ended
  }
  const [dir, file] = [join(folder, 'store'), join(folder, 'export')]
  await run('store put a one --deadline 1m --store', dir)
  await run('store export --deadline 1m --store', dir, file)
  await server.sql(`create role guest login password '${PASSWORD}'`)
  await server.sql((await run('store sql --network shop --role guest')).out)
  const url = `postgresql://guest@127.0.0.1:${server.port}/shop`
  const withPassword = url.replace('@', `:${PASSWORD}@`)
  t.regex(
    (await run(`store import --deadline 1m --network shop --store ${withPassword}`, file)).out,
    /^1 key/,
  )
  t.is((await run(`store get a --deadline 1m --postgres-schema zmqnet_shop --store ${url}`)).out, 'one\n')
  t.regex((await run(`store export --network shpo --store ${url}`)).err, /no store of the network "shpo"/)
  const script = `echo $PGPASSWORD; env | grep -c ${PASSWORD}`
  const lock = [
    'lock',
    'a',
    '--ttl',
    '1m',
    '--network',
    'shop',
    '--store',
    withPassword,
    '--',
    'sh',
    '-c',
    script,
  ]
  t.is((await zmqnet(t, lock, { env: { PGPASSWORD: 'another' } })).out, 'another\n0\n')
})

test('P16: members stop serving the store when PostgreSQL has two primaries, and doctor reports it', async (t) => {
  if (skipsWithoutPostgres(t)) return
  const old = await PostgresServer.start(t, { password: PASSWORD })
  const member = async (name: string, { url }: PostgresServer, seeds: string[]) => {
    const node = await createNode({ name, bind: '127.0.0.1:0', seeds, store: postgresStore({ url }) })
    t.teardown(() => node.close({ drain: 0 }))
    const stopped = new Promise((resolve) =>
      node.on('store:problem', ({ text }) => text.includes('different primaries') && resolve(text)),
    )
    return { node, stopped }
  }
  const a = await member('a', old, [])
  await a.node.store.put('before', 1, WAIT)
  const next = await old.standby()
  t.teardown(() => next.close())
  await next.promote()
  await a.node.store.put('lost', 1, WAIT)
  const b = await member('b', next, [a.node.address])
  const [one, other] = await Promise.all([a.stopped, b.stopped])
  t.is(one, other)
  // A stall of the machine ends a conflict for 10 s, so this waits for the state.
  let out = ''
  for (const endsAt = Date.now() + HANGS_MS; !FINDINGS.test(out) && Date.now() < endsAt; )
    out = (await zmqnet(t, ['doctor', '--seed', b.node.address])).out
  t.regex(out, FINDINGS)
  t.notRegex(out, /hunter/)
  await old.stop()
  const client = await connect({ seeds: [b.node.address] })
  t.teardown(() => client.close())
  const { entries } = await client.store.list('', WAIT)
  t.like(entries, [{ key: 'before' }, undefined])
  await t.notThrowsAsync(client.store.put('after', 1, WAIT))
})
