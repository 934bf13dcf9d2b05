/**
 * The production builds of Next.js and Nuxt ship only the files that @vercel/nft finds by reading the code.
 * These tests trace an installed copy, and run from the result alone.
 */

import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { nodeFileTrace } from '@vercel/nft'
import test from 'ava'
import { startProgram } from '../support/child.ts'
import { HANGS_MS, local, startNode, temporaryFolder, until } from '../support/mesh.ts'
import { today } from '../support/release.ts'
import { INSTALL_DEADLINE_MS, run, tarball } from '../support/tarball.ts'

/** The packages that a traced build lacks on purpose. The table of builds in the manual says what follows. */
const LEFT_OUT = {
  lmdb: 'its binary would add 16 MB to each build',
  'sodium-native': 'its add-on is found only at run time, and @noble/ciphers takes over',
  yargs: 'only the command uses it',
}
const PATIENT = { deadline: HANGS_MS }
const EACH_SECOND = { id: 'report', cron: '* * * * * *' }

/** A member that runs the jobs, and a client of it. With an argument, the member adds the schedule itself. */
const APP = `
import { connect, createNode } from 'zmqnet'
import 'zmqnet/http'
import 'zmqnet/mqtt'
const [seed, schedule] = process.argv.slice(2)
const node = await createNode({ name: 'web', bind: '127.0.0.1:0', seeds: [seed], jobs: true, closeOnSignals: true })
node.handle('price', () => 250)
const client = await connect({ seeds: [node.address], timeout: ${HANGS_MS} })
console.log(await client.call('price', 1, { deadline: ${HANGS_MS} }))
await client.close()
if (schedule) await node.jobs.add('report', 0, JSON.parse(schedule)).catch((error) => console.log(error.message))
`

const cleanups = []
let build = ''

test.before(async (t) => {
  t.timeout(INSTALL_DEADLINE_MS)
  const owner = { teardown: (clean) => cleanups.push(clean) }
  const project = temporaryFolder(owner)
  build = temporaryFolder(owner)
  writeFileSync(join(project, 'package.json'), '{}')
  writeFileSync(join(project, 'app.mjs'), APP)
  await run(project, 'npm', 'install', await tarball(owner))
  const { fileList } = await nodeFileTrace([join(project, 'app.mjs')], { base: project, processCwd: project })
  for (const file of fileList) cpSync(join(project, file), join(build, file))
  rmSync(project, { recursive: true })
})

test.after.always(async () => {
  for (const clean of cleanups) await clean()
})

/** Starts a complete member that serves the store and handles the jobs. `runs` gets the id of each run. */
async function startHub(t) {
  const hub = await startNode(t, {
    name: 'hub',
    bind: local(0),
    seeds: [],
    store: { dir: temporaryFolder(t) },
  })
  const runs = []
  hub.handle('report', (_, { id }) => void runs.push(id))
  return { hub, runs }
}

function startApp(t, cwd, hub) {
  const args = ['app.mjs', hub.address, JSON.stringify(EACH_SECOND)]
  return startProgram(t, process.execPath, args, { cwd, isBare: true, deadlineMs: HANGS_MS })
}

test.serial(
  'a build traced by @vercel/nft includes every dependency except lmdb, sodium-native and yargs',
  (t) => {
    const { dependencies, optionalDependencies } = JSON.parse(readFileSync('package.json', 'utf8'))
    const names = Object.keys({ ...dependencies, ...optionalDependencies })
    const missing = names.filter((name) => !existsSync(join(build, 'node_modules', name)))
    t.deepEqual(missing.sort(), Object.keys(LEFT_OUT))
  },
)

test.serial(
  'a client, a node and a cron schedule run from only the files that @vercel/nft traces',
  async (t) => {
    const { hub, runs } = await startHub(t)
    const app = startApp(t, build, hub)
    await until(() => runs.length >= 3, 'three runs of the schedule')
    t.deepEqual(app.lines, ['250'])
  },
)

async function outlivesMissingCroner(t) {
  const broken = temporaryFolder(t)
  cpSync(build, broken, { recursive: true })
  rmSync(join(broken, 'node_modules/croner'), { recursive: true })
  t.throws(() => createRequire(join(broken, 'app.mjs')).resolve('croner'))
  const { hub, runs } = await startHub(t)
  const app = startApp(t, broken, hub)
  t.regex(await app.until(() => app.lines[1], 'the refusal'), /package croner cannot be loaded.*install it/)

  await hub.jobs.add('report', 0, EACH_SECOND)
  await app.untilErr((err) => /schedule ".*" of "report" waits .* package croner/.test(err), 'the warning')
  const parkedAt = Date.now()
  await hub.jobs.add('report', 0, { id: 'ordinary', delay: 2000 })
  await hub.jobs.result('report', 'ordinary', PATIENT)
  t.like(await hub.jobs.get('report', 'report', PATIENT), { cron: EACH_SECOND.cron, attempt: 0 })
  t.is(runs.length, 2)

  app.kill('SIGTERM')
  await app.ended()
  const runner = await today.library.createNode({
    name: 'runner',
    bind: local(0),
    seeds: [hub.address],
    jobs: true,
  })
  t.teardown(() => runner.close({ drain: 0 }))
  await until(() => runs.length >= 5, 'three more runs of the schedule')
  t.is(new Set(runs).size, runs.length)
  const [first, second] = runs.filter((id) => id !== 'ordinary').map((id) => Date.parse(id.split('@')[1]))
  // The time that was missed first is the first after the start of the last run.
  t.true(second > first && second <= parkedAt + 1000, runs.join())
}

test.serial(
  'a job runner without the croner package keeps a cron schedule, and a runner with it resumes it',
  outlivesMissingCroner,
)
