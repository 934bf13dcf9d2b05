/** Today's package works off the jobs that a release has stored: on LMDB, in an export, in PostgreSQL. */

import test, { type ExecutionContext } from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../../support/postgres.ts'
import { type Node, Project, postgresOf, today, type Version } from '../../support/release.ts'
import { start } from './data.ts'
import { all } from './mesh.ts'
import type { Release } from './release.ts'

interface Steps<Shown> {
  /** Stores jobs through `node`, a member of the release that serves the store. */
  fill(t: ExecutionContext, release: Version, node: Node): Promise<Shown>
  /** `node` is a member of today that serves the same data. */
  worksOff(t: ExecutionContext, node: Node, shown: Shown): Promise<void>
  /** Checks that a member of the release can still use the schema beside `node`, as in a rolling update. */
  usesAgain(t: ExecutionContext, old: Node, node: Node): Promise<void>
}

export function testStoredJobs<Shown>({ name, withRelease }: Release, steps: Steps<Shown>): void {
  const filled = async (t, release, options) => {
    const node = await start(t, release, options)
    const shown = await steps.fill(t, release, node)
    const lines = await all(node.store.export())
    await node.close()
    return { shown, lines }
  }

  test(`the current version runs the jobs that ${name} stored in LMDB`, withRelease, async (t, release) => {
    const options = { store: { dir: temporaryFolder(t) } }
    const { shown } = await filled(t, release, options)
    await steps.worksOff(t, await start(t, today, options), shown)
  })

  test(
    `the current version runs the jobs imported from a store export of ${name}`,
    withRelease,
    async (t, release) => {
      const { shown, lines } = await filled(t, release, { store: { dir: temporaryFolder(t) } })
      const node = await start(t, today, { store: { dir: temporaryFolder(t) } })
      await node.store.import(lines)
      await steps.worksOff(t, node, shown)
    },
  )

  const opensSchema = async (t, release, settings) => {
    const optionsOf = (version) => ({ store: postgresOf(version).postgresStore(settings) })
    const { shown } = await filled(t, release, optionsOf(release))
    const node = await start(t, today, optionsOf(today))
    await steps.worksOff(t, node, shown)
    await steps.usesAgain(t, await start(t, release, optionsOf(release)), node)
  }

  const title = `the current version runs the jobs that ${name} stored in PostgreSQL, even without DDL rights`
  test(title, withRelease, async (t, release) => {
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
