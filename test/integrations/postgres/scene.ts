/**
 * What the tests of the PostgreSQL engine share: one server for a file, and short ways to use it.
 */

import test from 'ava'
import pg from 'pg'
import { postgresStore } from '../../../src/integrations/postgres/store.ts'
import { IS_QUICK } from '../../support/long.ts'
import { hasPostgres, PostgresServer, skipsWithoutPostgres } from '../../support/postgres.ts'
import { skipsWithout, systemHas } from '../../support/skip.ts'

export const MS = 30_000

export function put(engine, key, text = 'v', more = {}) {
  return engine.commit({ conditions: [], writes: [{ key, value: Buffer.from(text) }], ...more }, MS)
}

export async function get(engine, key) {
  return (await engine.read({ from: key, limit: 1 }, MS)).entries[0]?.value.toString()
}

class Scene {
  server: PostgresServer

  urlOf(role = 'shop', port = this.server.port) {
    return `postgres://${encodeURIComponent(role)}@127.0.0.1:${port}/shop`
  }

  engine(t, network, options = {}) {
    const engine = postgresStore({ url: this.server.url, ...options }).connect(network)
    t.teardown(() => engine.close())
    return engine
  }

  async client(connectionString = this.server.superuserUrl) {
    const client = new pg.Client({ connectionString, types: { getTypeParser: () => String } })
    await client.connect()
    return client
  }

  /** The rows of the last statement, in a new session of the superuser. */
  async sql(text) {
    const client = await this.client()
    const results = await client.query({ text, rowMode: 'array' }).finally(() => client.end())
    return [results].flat().at(-1).rows
  }

  /** Runs these statements of PL/pgSQL inside each commit. */
  beforeCommit(schema, body) {
    return this.sql(`set search_path = "${schema}";
      create function hook() returns trigger language plpgsql as $$ begin ${body}; return null; end $$;
      create trigger hook after insert on log execute procedure hook()`)
  }
}

/** `optionsOf` gives the options of the server, and runs only when one is started. */
export function postgresTests(optionsOf = () => ({}), programs = []) {
  const scene = new Scene()
  test.before(async () => {
    if (hasPostgres && !IS_QUICK && programs.every(systemHas))
      scene.server = await PostgresServer.open(optionsOf())
  })
  test.after.always(() => scene.server?.close())
  const check = (title, body) =>
    test.serial(title, (t) => (skipsWithoutPostgres(t) || skipsWithout(t, ...programs) ? undefined : body(t)))
  return { scene, check }
}
