/** The commands of docs/operate/jobs.md and the pod of kubernetes-jobs.yaml work with a real PostgreSQL. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { programPath, start } from '../../cli/processes.ts'
import { runOk } from '../../support/child.ts'
import { freePorts, HANGS_MS, local, startNode, temporaryFolder } from '../../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../../support/postgres.ts'
import { blockWith } from '../blocks.ts'

const PAGE = 'docs/operate/jobs.md'
const MANIFEST = readFileSync('examples/deploy/kubernetes-jobs.yaml', 'utf8')

test('the Kubernetes job runner is ready only with the right store id, and survives a PostgreSQL restore', async (t) => {
  if (skipsWithoutPostgres(t)) return
  const database = await PostgresServer.start(t, { password: 'secret' })
  const cwd = temporaryFolder(t)
  const [workers, runners, http] = (await freePorts(3)).map(local)
  writeFileSync(join(cwd, 'zmqnet'), `exec '${process.execPath}' '${programPath}' "$@"`)
  const shell = (code: string) => {
    const script = code.replaceAll('npx zmqnet', 'sh zmqnet').replace(/^kubectl .*/gm, '')
    const here = script.replace('workers:7001', workers).replace('runners:7001', runners)
    return runOk('sh', ['-ec', here], { cwd })
  }
  await shell(blockWith('docs/operate/deploy.md', 'keys authority') + blockWith(PAGE, 'runner-*'))
  const worker = await startNode(t, { invite: join(cwd, 'worker.invite'), bind: workers })
  worker.handle('square', (number) => number ** 2)

  const startPod = (storeId?: string) => {
    const args = [...MANIFEST.matchAll(/^ +- (--\S+)$/gm)]
      .map(([, arg]) => arg.replace('*:7001', runners).replace('0.0.0.0:9464', http))
      .map((arg) => arg.replace(/postgres:.*/, `postgres://shop@${local(database.port)}/shop`))
      .filter((arg) => storeId !== undefined || !arg.includes('STORE_ID'))
      .map((arg) => arg.replace('STORE_ID', storeId))
    const env = { ZMQNET_INVITE: 'runner.invite', PGPASSWORD: 'secret' }
    return start(t, ['serve', ...args], { cwd, env, deadlineMs: 4 * HANGS_MS })
  }
  const probes = () =>
    Promise.all(
      [...MANIFEST.matchAll(/httpGet: \{ path: (\S+),/g)].map(
        async ([, path]) => (await fetch(`http://${http}${path}`)).status,
      ),
    )
  const opened = () => worker.store.get('opened', { deadline: HANGS_MS })

  const first = startPod()
  await opened()
  const { id: storeId } = await worker.store.status()
  await worker.jobs.add('square', 7, { id: 'before', delay: 3_600_000 })
  t.like(await first.end('SIGTERM'), { code: 0 })

  const wrong = startPod('0'.repeat(storeId.length))
  await wrong.untilErr((err) => err.includes('storeId is'), 'conflict')
  await wrong.until(() => wrong.out.includes(http) || wrong.err.includes(http), 'HTTP')
  t.deepEqual(await probes(), [200, 503])
  await wrong.end('SIGTERM')

  startPod(storeId)
  await opened()
  // `doctor` is left out: it exits with 4, because the test's database has `fsync = off`.
  const { out } = await shell(blockWith(PAGE, 'oncall').replace(/^npx zmqnet doctor.*/m, ''))
  t.regex(out, /square/)
  t.deepEqual(await probes(), [200, 200])

  const [dump, restore] = blockWith(PAGE, 'pg_dump')
    .replace(/ (?:--dbname=)?farm\b/g, '')
    .replaceAll('store.dump', join(cwd, 'store.dump'))
    .split('\n')
    .map((line) => line.split(' '))
  await database.run(...dump)
  await worker.jobs.add('square', 8, { id: 'after', delay: 3_600_000 })
  await database.run(...restore)
  t.is(await worker.jobs.get('square', 'after'), undefined)
  t.like(await worker.jobs.get('square', 'before'), { state: 'waiting' })
  t.like(await worker.store.status(), { id: storeId })
})
