/**
 * Programs written against a release compile and run with today's package. The tests of 0.2 run the
 * examples that 0.2 had already.
 */

import { cpSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import test from 'ava'
import { transformSync } from 'esbuild'
import { connectAsync } from 'mqtt'
import { HANGS_MS, local, peersOf, until } from '../../support/mesh.ts'
import { Project } from '../../support/release.ts'
import { blocksOf, checkTypes } from '../../support/release-types.ts'
import type { Release } from './release.ts'

const require = createRequire(import.meta.url)

/** The entries of 0.3, each with its source and the values that it exported. */
export const ENTRIES = {
  zmqnet: [
    'index',
    'Authority ZmqnetError browse connect createNode formatDuration keyPathFor loadPeers newKeyPair ' +
      'parseDuration readKeyFile writeKeyFile',
  ],
  'zmqnet/sim': [
    'sim/index',
    'CALM CHECKERS SCENARIOS Workload allAlive describeVerdict forEachSeed judge linksAreFifo ' +
      'nothingRemains outcomesAreHonest planFaults randomFor runScenario runsOnce settlesOnceInTime ' +
      'simulate staysBounded talliesAddUp unleash',
  ],
  'zmqnet/yjs': ['integrations/yjs/provider', 'ZmqnetProvider'],
  'zmqnet/socket.io': ['integrations/socket.io/adapter', 'createAdapter'],
  'zmqnet/http': ['integrations/http/server', 'handleCommand handleUrl serveHttp'],
  'zmqnet/etcd': ['integrations/etcd/store', 'etcdStore'],
  'zmqnet/mqtt': ['integrations/mqtt/server', 'addMqttUser bridgeMqtt removeMqttUser serveMqtt'],
} as const

export async function hasExports(t, entries) {
  for (const [entry, [, values]] of Object.entries(entries))
    for (const loaded of [require(entry), await import(entry)])
      for (const name of values.split(' ')) t.truthy(loaded[name], `${name} of ${entry}`)
}

async function runsManual(t, release) {
  const project = new Project(t)
  const said = /console\.log\(.*\) \/\/ (.*)$/gm
  const programs = blocksOf(release)
    .map(({ code }) => code)
    // The other blocks are parts of a program, or run until the user stops them.
    .filter((code) => /^import .*(createNode|simulate)/m.test(code) && code.includes('close('))
    .filter((code) => code.startsWith('import ') && code.match(said))
    // The manuals of other releases have the same networks, and may run at the same time.
    .map((code) => code.replace(/(network: '[\w-]+)'/g, `$1-${process.pid}'`))
    // Under its usual name, the file would also be found by the programs that do not name it.
    .map((code) => code.replace("'./peers.json'", "'./three.json'"))
  project.write('three.json', await peersOf(['alpha', 'bravo', 'charlie']))
  t.true(programs.length >= 3)
  // Some are in TypeScript, which Node.js 20 cannot run.
  for (const [index, code] of programs.entries())
    project.write(`${index}.mjs`, transformSync(code, { loader: 'ts' }).code)
  // One process runs them all, one after the other.
  project.write('all.mjs', programs.map((_, index) => `await import('./${index}.mjs')`).join('\n'))
  const expected = programs.flatMap((code) => [...code.matchAll(said)].map(([, text]) => `${text}\n`))
  const withoutTimes = (text) => text.replace(/\d+ ms/g, 'N ms')
  const running = project.start(['all.mjs'])
  // The deadline is for each line, because all programs together come near it on a busy machine.
  for (const index of expected.keys())
    await running.until((out) => out.split('\n').length > index + 1, `line ${index + 1}`)
  const { code, out, err } = await running.ended()
  t.is(code, 0, err)
  t.is(withoutTimes(out), withoutTimes(expected.join('')))
}

/** Starts examples of a release. The peers file keeps them apart from other nodes on this machine. */
export function examplesOf(t, release, peers = { peers: [], seeds: ['ipc://nobody'] }) {
  const project = new Project(t)
  cpSync(join(release.folder, 'examples'), project.folder, { recursive: true })
  project.write('peers.json', peers)
  const env = {
    PEERS_PATH: 'peers.json',
    ZMQNET_STATE_DIR: project.folder,
    ZMQNET_HTTP_TOKEN: 'secret',
    SCHEDULE: '* * * * * *',
  }
  const start = (line) => project.start(line.split(' '), env)
  return { project, start, run: (line) => project.run(line.split(' '), env) }
}

export async function printed(running, pattern) {
  await running.until((out) => pattern.test(out), String(pattern))
  return pattern.exec(running.out)[1]
}

async function stops(t, running) {
  running.kill('SIGTERM')
  t.like(await running.ended(), { code: 0 })
}

async function runsStoreExamples(t, release) {
  const { start, run } = examplesOf(t, release)
  const flags = start('flags.mjs')
  await printed(flags, /^\{\}\n/)
  await run('flags.mjs beta on')
  await printed(flags, /\n\{"flags\/beta":"on"\}\n/)
  await flags.end()
  const invoice = start('invoice.mjs 7 120')
  await printed(invoice, /press Enter/)
  invoice.endInput('\n')
  t.regex((await invoice.ended()).out, /^0 is paid; press Enter to add 120\nbooked\n/)
  const nightly = start('nightly.mjs')
  await printed(nightly, /^billing \d{4}-/)
  await stops(t, nightly)
}

async function runsTransfer(t, release) {
  const { project, start, run } = examplesOf(t, release, await peersOf(['store']))
  const text = 'größer\n'.repeat(200_000)
  project.write('big.txt', text)
  await printed(start('transfer.mjs serve files'), /keeps files/)
  t.is(await run('transfer.mjs put big.txt'), 'put big.txt: 1800000 bytes\n')
  project.write('big.txt', '')
  await run('transfer.mjs get big.txt')
  t.true(readFileSync(join(project.folder, 'big.txt'), 'utf8') === text)
}

async function runsGateway(t, release) {
  const { start } = examplesOf(t, release)
  const gateway = start(`tokens/gateway.mjs 0 ${local(0)}`)
  const url = await printed(gateway, /Open (.*)\/#secret\n/)
  await printed(start(`tokens/worker.mjs ${await printed(gateway, /join at (.*)\n/)}`), /waits for prompts/)
  const answer = await fetch(`${url}/call/tokens?wait=${HANGS_MS}`, {
    method: 'POST',
    headers: {
      authorization: 'Bearer secret',
      'content-type': 'application/json',
      accept: 'text/event-stream',
    },
    body: JSON.stringify({ prompt: 'one two' }),
  })
  t.regex(await answer.text(), /data: .*one[\s\S]*data: .*two/i)
}

async function runsHome(t, release) {
  const hub = examplesOf(t, release, await peersOf(['hall'])).start('home.mjs hall 0')
  const device = await connectAsync(await printed(hub, /connect to (.*)\n/), { reconnectPeriod: 0 })
  t.teardown(() => device.end(true))
  await printed(hub, /the rule runs here/)
  const states = []
  device.on('message', (_, payload) => states.push(String(payload)))
  await device.subscribeAsync('hall/lamp')
  for (const count of [1, 2]) {
    await device.publishAsync('hall/switch', 'pressed')
    await until(() => states.length === count, 'the lamp')
  }
  t.deepEqual(states, ['ON', 'OFF'])
  await stops(t, hub)
}

/** `names` declares what the code of its manual uses without an import. */
export function testManual({ name, withRelease }: Release, names: string, newEntries = {}): void {
  const entries = { ...ENTRIES, ...newEntries }
  test.serial(`require and import still provide every export of ${name}`, (t) => hasExports(t, entries))
  test.serial(
    `the current types include all types of ${name}, and the code samples of its manual compile`,
    withRelease,
    (t, release) => checkTypes(t, release, entries, names),
  )
  test.serial(
    `the programs in the manual of ${name} still print the output that their comments show`,
    withRelease,
    runsManual,
  )
}

/** The manual and the examples of 0.3. `globals` are names of another program, such as a test runner. */
export function testPrograms(release: Release, globals: readonly string[] = []): void {
  const { name, withRelease } = release
  testManual(release, globals.map((each) => `declare const ${each}: any\n`).join(''))
  test(
    `the store examples of ${name} (flags.mjs, invoice.mjs, nightly.mjs) run unchanged`,
    withRelease,
    runsStoreExamples,
  )
  test(`the example transfer.mjs of ${name} still uploads and downloads a file`, withRelease, runsTransfer)
  test(
    `the example tokens/gateway.mjs of ${name} still streams its worker's output over HTTP`,
    withRelease,
    runsGateway,
  )
  test(
    `the MQTT example home.mjs of ${name} still toggles the lamp when the switch is pressed`,
    withRelease,
    runsHome,
  )
}
