/** Today's package works off the jobs that an earlier commit has stored: on LMDB, in an export, in PostgreSQL. */

import { temporaryFolder } from '../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../support/postgres.ts'
import { Project, postgresOf, today } from '../support/release.ts'
import { all, start } from '../support/release-nodes.ts'
import { testWriters } from './writers.ts'

/**
 * `fill` stores jobs through a member of the writer that serves the store, and returns what it showed of them.
 * `worksOff` gets that, and a member of today that serves the same data.
 */
export function testStoredJobs(format, { fill, worksOff }): void {
  const filled = async (t, release, options) => {
    const node = await start(t, release, options)
    const shown = await fill(t, release, node)
    const lines = await all(node.store.export())
    await node.close()
    return { shown, lines }
  }

  testWriters(format, 'the current version runs the jobs in LMDB', async (t, release) => {
    const options = { store: { dir: temporaryFolder(t) } }
    const { shown } = await filled(t, release, options)
    await worksOff(t, await start(t, today, options), shown)
  })

  testWriters(
    format,
    'the current version runs the jobs imported from a store export',
    async (t, release) => {
      const { shown, lines } = await filled(t, release, { store: { dir: temporaryFolder(t) } })
      const node = await start(t, today, { store: { dir: temporaryFolder(t) } })
      await node.store.import(lines)
      await worksOff(t, node, shown)
    },
  )

  const opensSchema = async (t, release, settings) => {
    const optionsOf = (version) => ({ store: postgresOf(version).postgresStore(settings) })
    const { shown } = await filled(t, release, optionsOf(release))
    const node = await start(t, today, optionsOf(today))
    await worksOff(t, node, shown)
  }

  const title = 'the current version runs the jobs in PostgreSQL, even without DDL rights'
  testWriters(format, title, async (t, release) => {
    if (skipsWithoutPostgres(t)) return
    const server = await PostgresServer.start(t)
    // This role can create nothing, so today's engine has only the tables and functions of the release.
    const line = 'store sql --network made --role clerk'
    const sql = await new Project(t).run([release.command, ...line.split(' ')])
    await server.sql(`create role clerk login;\n${sql}`)
    const clerk = { url: server.url.replace('//shop', '//clerk'), schema: 'zmqnet_made' }
    await Promise.all([{ url: server.url }, clerk].map((settings) => opensSchema(t, release, settings)))
  })
}
