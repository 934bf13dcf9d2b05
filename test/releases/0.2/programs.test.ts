/** Programs written against release 0.2 compile and run with today's package. */

import { cpSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { io } from 'socket.io-client'
import { freePorts, HANGS_MS, local, peersOf, until } from '../../support/mesh.ts'
import { loadRelease, Project, today, type Version } from '../../support/release.ts'

const withRelease = loadRelease('ea8e56d')
const require = createRequire(import.meta.url)
const TSC = 'node_modules/typescript/bin/tsc'
const WITH_PEERS = { PEERS_PATH: 'peers.json' }

/** The entries, each with its source in 0.2 and the values that it exported. */
const ENTRIES = {
  zmqnet: ['index', 'createNode connect browse formatDuration parseDuration ZmqnetError Authority loadPeers'],
  'zmqnet/sim': ['sim/index', 'CALM planFaults unleash forEachSeed randomFor simulate'],
  'zmqnet/yjs': ['yjs/provider', 'ZmqnetProvider'],
  'zmqnet/socket.io': ['socket.io/adapter', 'createAdapter'],
  'zmqnet/http': ['http/server', 'serveHttp'],
} as const

/** For the types that need some. */
const TYPE_ARGUMENTS: Readonly<Record<string, string>> = {
  BodyOf: "<{ a: (body: 1) => 2 }, 'a'>",
  ReplyOf: "<{ a: (body: 1) => 2 }, 'a'>",
  VerbOf: '<{ a: (body: 1) => 2 }>',
  ValueOf: "<{ a: 1 }, 'a'>",
  EventOf: "<'peer:dead'>",
}

/**
 * The paths of the fields, methods and members of unions that a type has lost, down to the third level. Plain
 * assignability would also forbid new ones.
 */
const LOST = `
type Lost<Old, New, Path extends string, Depth = []> =
  Depth extends [[[[]]]] ? never
  : Old extends undefined ? never
  : Old extends Function ? ([Extract<New, Function>] extends [never] ? Path : never)
  : Old extends readonly (infer Item)[] ? Lost<Item, Extract<New, readonly unknown[]>[number], Path, [Depth]>
  : Old extends Uint8Array | AbortSignal | string | number | boolean | null ? (Old extends New ? never : Path)
  : { [Key in keyof Old & string]: unknown extends Field<Like<Old, New>, Key> ? never
      : [Field<Like<Old, New>, Key>] extends [never] ? \`\${Path}.\${Key}\`
      : Lost<Old[Key], Field<Like<Old, New>, Key>, \`\${Path}.\${Key}\`, [Depth]> }[keyof Old & string]
type Field<Type, Key> = Type extends unknown ? (Key extends keyof Type ? Type[Key] : never) : never
type Like<Old, New> = Old extends { kind: infer Kind }
  ? New extends { kind: infer Other } ? ([Kind & Other] extends [never] ? never : New) : never
  : New
declare function none<Paths extends never>(): void
// @ts-expect-error
none<Lost<{ a: { b?: 1 }[] }, { a: { c: 1 }[] }, 'a lost field'>>()
// @ts-expect-error
none<Lost<{ kind: 'a' } | { kind: 'b' }, { kind: 'a' }, 'a lost event'>>()
none<Lost<{ kind: 'a'; b: 1 }, { kind: 'a' | 'b'; b: 1 | 2; c: 1 }, 'more than before'>>()
`

/** What the pages of 0.2 use without saying where it comes from. */
const NAMES = `
declare const node: import('zmqnet').Node, worker: typeof node, createNode: typeof import('zmqnet').createNode
declare const image: Buffer, shrink: any, readPrices: any, z: any
declare module 'bullmq'
declare module '@temporalio/activity'
`

/** For each export in the reference of 0.2, code that compiles only if nothing of it is lost. */
function comparisons(reference: string): string[] {
  return Object.entries(ENTRIES).flatMap(([entry, [source, values]]) => {
    const section = reference.split(/^## /m).find((text) => text.startsWith(`${entry}\n`)) ?? ''
    return [...section.matchAll(/^### (\w+)/gm)].flatMap(([, name = '']) => {
      const type = `${name}${TYPE_ARGUMENTS[name] ?? ''}`
      const [before, now] = [`import('./old/src/${source}.js').${type}`, `import('${entry}').${type}`]
      const lines = []
      if (values.split(' ').includes(name))
        lines.push(`none<Exclude<keyof typeof ${before}, keyof typeof ${now}>>()`)
      if (/^[A-Z][a-z]/.test(name)) lines.push(`none<Lost<${before}, ${now}, '${name}'>>()`)
      return lines
    })
  })
}

test.serial('require and import give all that 0.2 exported', async (t) => {
  for (const [entry, [, values]] of Object.entries(ENTRIES))
    for (const loaded of [require(entry), await import(entry)])
      for (const name of values.split(' ')) t.truthy(loaded[name], `${name} of ${entry}`)
  for (const file of ['peers.schema.json', 'package.json']) t.truthy(require(`zmqnet/${file}`))
})

test.serial(
  'the types of 0.2 have lost nothing, and the code of its manual compiles',
  withRelease,
  async (t, { folder }) => {
    const project = new Project(t)
    await project.run([TSC, '--project', folder, '--emitDeclarationOnly', '--noCheck', '--outDir', 'old'])
    const read = (page: string): string => readFileSync(join(folder, 'docs', page), 'utf8')
    const lines = comparisons(read('api.md'))
    const blocks = readdirSync(join(folder, 'docs'))
      .filter((page) => page.endsWith('.md') && !['api.md', 'architecture.md'].includes(page))
      .flatMap((page) => [...read(page).matchAll(/^```(js|ts)\n([\s\S]*?)^```$/gm)])
    t.true(lines.length > 90 && blocks.length > 15)
    project.write('types.ts', LOST + lines.join('\n'))
    project.write('names.d.ts', NAMES)
    for (const [index, [, language, code = '']] of blocks.entries())
      project.write(`${index}.m${language}`, code)
    const checks = { strict: true, checkJs: true, noImplicitAny: false, skipLibCheck: true, noEmit: true }
    const compilerOptions = { ...checks, target: 'es2023', module: 'nodenext', types: ['node'] }
    project.write('tsconfig.json', { compilerOptions, include: ['*'] })
    await project.run([TSC])
  },
)

test.serial(
  'nodes and clients have all members that the reference of 0.2 lists',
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

test.serial('the workers, the jobs and the client of 0.2 run unchanged', withRelease, async (t, release) => {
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
})

test.serial('the shared settings of 0.2 run unchanged', withRelease, async (t, release) => {
  const { project } = await examplesOf(t, release, ['alpha'])
  const settings = project.start(['settings.mjs'], WITH_PEERS)
  settings.endInput('limit 5\n')
  t.like(await settings.ended(), { code: 0, out: '{"limit":"5"}\na majority has it\n' })
})

test.serial('the chat of 0.2 runs unchanged', withRelease, async (t, release) => {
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
