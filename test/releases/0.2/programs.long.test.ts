/** Programs written against release 0.2 compile and run with today's package. */

import { cpSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { io } from 'socket.io-client'
import { freePorts, HANGS_MS, local, peersOf, until } from '../../support/mesh.ts'
import { loadRelease, Project, today, type Version } from '../../support/release.ts'
import { checkTypes } from '../../support/release-types.ts'
import { hasExports } from '../shared/programs.ts'

const withRelease = loadRelease('0.2')
const require = createRequire(import.meta.url)
const WITH_PEERS = { PEERS_PATH: 'peers.json' }

/** The entries, each with its source in 0.2 and the values that it exported. */
const ENTRIES = {
  zmqnet: ['index', 'createNode connect browse formatDuration parseDuration ZmqnetError Authority loadPeers'],
  'zmqnet/sim': ['sim/index', 'CALM planFaults unleash forEachSeed randomFor simulate'],
  'zmqnet/yjs': ['yjs/provider', 'ZmqnetProvider'],
  'zmqnet/socket.io': ['socket.io/adapter', 'createAdapter'],
  'zmqnet/http': ['http/server', 'serveHttp'],
} as const

test.serial('require and import still provide every export of 0.2', async (t) => {
  await hasExports(t, ENTRIES)
  for (const file of ['peers.schema.json', 'package.json']) t.truthy(require(`zmqnet/${file}`))
})

test.serial(
  'the current types include all types of 0.2, and the code samples of its manual compile',
  withRelease,
  (t, release) => checkTypes(t, release, ENTRIES),
)

test.serial(
  'Node and Client still have every method and property in the API reference of 0.2',
  withRelease,
  async (t, { folder }) => {
    const node = await today.library.createNode({ name: 'alpha', bind: local(0) })
    t.teardown(() => node.close())
    const client = await today.library.connect({ seeds: [node.address] })
    t.teardown(() => client.close())
    const sections = readFileSync(join(folder, 'docs/api.md'), 'utf8').split(/^### /m)
    for (const [type, object] of Object.entries({ Node: node, Client: client })) {
      const members: string[] =
        sections.find((text) => text.startsWith(`${type}\n`))?.match(/(?<=^- `)\w+/gm) ?? []
      t.true(members.includes('call'))
      for (const member of members) t.true(member in object, `${type}.${member}`)
    }
  },
)

/** A project with the examples of 0.2. Its peers file keeps them apart from other nodes on this machine. */
async function examplesOf(t: ExecutionContext, release: Version, names: readonly string[]) {
  const project = new Project(t)
  cpSync(join(release.folder, 'examples'), project.folder, { recursive: true })
  const peers = await peersOf(names)
  project.write('peers.json', peers)
  return { project, peers }
}

for (const [file, expected] of Object.entries({
  'app.mjs': /^\[ 'first', 'second' \]\nhello you\n$/,
  'job-worker.js': /^cat.png is resized .*\nPEER_DOWN: the outcome is unknown, not safe to retry\n$/,
  'majority.js': /^ok: true, 3 of 5 acked\n {2}bravo agrees to lunch\n/,
  'topics.js': /^It is hot, says kitchen\nsite\/hall\/temperature: 18\nsite\/kitchen\/temperature: 25\n$/,
  'farm.test.js': /^. pass 1$/m,
  'replicated-counter.test.js': /^. pass 1$/m,
})) {
  test.serial(`the example ${file} of 0.2 runs unchanged`, withRelease, async (t, release) => {
    const { project } = await examplesOf(t, release, ['first', 'second'])
    // One seed is enough to use all that a simulation needs.
    t.regex(await project.run([file], file === 'app.mjs' ? WITH_PEERS : { ZMQNET_SEED: '1' }), expected)
  })
}

test.serial(
  'the examples worker.mjs, jobs.mjs and client.js of 0.2 run unchanged',
  withRelease,
  async (t, release) => {
    const { project, peers } = await examplesOf(t, release, ['bravo'])
    project.write('peers.json', { ...peers, network: 'farm' })
    const bravo = await today.library.createNode({ name: 'bravo', network: 'farm', peers })
    t.teardown(() => bravo.close({ drain: 0 }))
    project.start(['worker.mjs'], WITH_PEERS)
    t.regex(String(await bravo.call('square', 3, { wait: HANGS_MS, timeout: HANGS_MS })), /^9, says worker-/)
    t.regex(await project.run(['client.js']), /^worker-\S+ has it after \d+ ms\nbravo is up for \d+ s/)
    const env = { SEED: bravo.address, BIND: local(0), HTTP_HOST: '127.0.0.1', HTTP_PORT: '0' }
    const deployed = project.start(['deploy/worker.mjs'], env)
    await deployed.until((out) => out.includes('http://'), 'address')
    t.is((await project.run(['jobs.mjs'], WITH_PEERS)).match(/^\d squared is \d+/gm)?.length, 9)
    deployed.kill('SIGTERM')
    t.like(await deployed.ended(), { code: 0 })
  },
)

test.serial('the example settings.mjs of 0.2 runs unchanged', withRelease, async (t, release) => {
  const { project } = await examplesOf(t, release, ['alpha'])
  const settings = project.start(['settings.mjs'], WITH_PEERS)
  settings.endInput('limit 5\n')
  t.like(await settings.ended(), { code: 0, out: '{"limit":"5"}\na majority has it\n' })
})

test.serial('the example chat.mjs of 0.2 runs unchanged', withRelease, async (t, release) => {
  const [port] = await freePorts(1)
  const { project } = await examplesOf(t, release, [`chat-${port}`])
  await project
    .start(['chat.mjs', String(port)], WITH_PEERS)
    .until((out) => out.includes('A chat'), 'address')
  const client = io(`http://${local(port)}`)
  t.teardown(() => client.disconnect())
  const heard: string[] = []
  client.on('said', (text) => heard.push(text)).emit('say', 'hello')
  t.is(await until(() => heard[0], 'it is heard'), 'hello')
})
