/**
 * The documents are held against the code: what the README shows is run, the examples are run, and
 * docs/errors.md and the table of bounds say what the sources say. A document that nothing checks is wrong
 * within a month.
 */

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { COMMANDS } from '../src/cli/commands.ts'
import { EXIT } from '../src/cli/shared/exit-code.ts'
import { createNode, type LoadedPeers } from '../src/index.ts'
import { pathsUnder } from './house/source-file.ts'
import { runOk, startProgram } from './support/child.ts'
import { peersOf } from './support/mesh.ts'

const LIMIT_MS = 90_000
/** Files among the examples that are parts of others. */
const PARTS = ['free-port.js', 'replicated-counter.js']

/** Lets a program import "zmqnet" as its users do, and get what was compiled together with this test. */
const HOOK = [
  `const url = ${JSON.stringify(new URL('../src/index.js', import.meta.url).href)}`,
  `const simUrl = ${JSON.stringify(new URL('../src/sim/index.js', import.meta.url).href)}`,
  `const urls = { 'zmqnet': url, 'zmqnet/sim': simUrl }`,
  `export const resolve = (name, context, next) => urls[name] ? { url: urls[name], shortCircuit: true } : next(name, context)`,
].join('\n')
const REGISTER = `import { register } from 'node:module'\nregister(${JSON.stringify(asModule(HOOK))})`

function asModule(code: string): string {
  return `data:text/javascript,${encodeURIComponent(code)}`
}

/** A folder with a peers file, which is gone after the test. */
function folderWith(t: ExecutionContext, { peers }: LoadedPeers): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-readme-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'peers.json'), JSON.stringify({ peers }))
  return folder
}

/** Runs a program in a folder; gives the lines that it printed. Rejects when it fails. */
async function run(folder: string, program: string, ...args: readonly string[]): Promise<string[]> {
  const argv = ['--import', asModule(REGISTER), resolve(program), ...args]
  const { out } = await runOk(process.execPath, argv, { cwd: folder, deadlineMs: LIMIT_MS })
  return out.trimEnd().split('\n')
}

/** The code blocks of a language in a document. */
function codeBlocks(path: string, language: string): string[] {
  const text = readFileSync(path, 'utf8')
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)].flatMap(([, name, code]) =>
    name === language && code !== undefined ? [code] : [],
  )
}

const [app = ''] = codeBlocks('README.md', 'js')
const [worker = '', jobs = ''] = codeBlocks('docs/services.md', 'js')

test('the first screen of the README says how to run, test and install', (t) => {
  const screen = readFileSync('README.md', 'utf8').split('\n').slice(0, 25).join('\n')
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  for (const text of ['npm start', 'npm test', 'serve -n', 'send -n', 'npm install git+', `${version}.tgz`])
    t.true(screen.includes(text), text)
})

test('the README and docs/services.md show the programs of the examples', (t) => {
  const files = ['app', 'worker', 'jobs'].map((name) => readFileSync(`examples/${name}.mjs`, 'utf8'))
  t.deepEqual([app, worker, jobs], files)
  t.is(codeBlocks('README.md', 'js').length, 1)
  t.true(readFileSync('README.md', 'utf8').split(/\s+/).length <= 1500)
})

test('the first program prints what its comments say', async (t) => {
  const expected = [...app.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map((match) => match[1])
  t.is(expected.length, 2)
  const folder = folderWith(t, await peersOf([]))
  const path = join(folder, 'program.mjs')
  // In a network of its own, which no other test on this machine has.
  writeFileSync(path, app.replaceAll("'hello'", `'hello-${process.pid}'`))
  t.deepEqual(await run(folder, path), expected)
})

test('the farm of docs/services.md does every job while workers are added and killed', async (t) => {
  const folder = folderWith(t, await peersOf([]))
  const start = (name: string, code: string) => {
    const path = join(folder, name)
    const quick = code.replace('sleep(1000)', 'sleep(300)')
    writeFileSync(path, quick.replaceAll("'farm'", `'farm-${process.pid}'`))
    const options = { cwd: '.', deadlineMs: LIMIT_MS, timeout: LIMIT_MS }
    return startProgram(t, process.execPath, ['--import', asModule(REGISTER), path], options)
  }

  const results = start('jobs.mjs', jobs)
  const first = start('worker.mjs', worker)
  const done: string[] = []
  for (let line = await results.line(); line !== undefined; line = await results.line()) {
    done.push(line.replace(/worker-.*/, 'a worker'))
    if (done.length === 3) {
      // It has two jobs now. Another worker must do them.
      start('worker.mjs', worker)
      first.kill('SIGKILL')
    }
  }
  const numbers = [1, 2, 3, 4, 5, 6, 7, 8, 9]
  t.deepEqual(
    done.sort(),
    numbers.map((number) => `${number} squared is ${number ** 2}, says a worker`),
  )
})

test('the documents show peers files that are valid', async (t) => {
  const files = ['README.md', 'docs/configuration.md'].flatMap((path) => codeBlocks(path, 'json'))
  t.is(files.length, 2)
  const { parsePeersFile } = await import('../src/config/peers-file.ts')
  for (const file of files) {
    const result = parsePeersFile(JSON.parse(file))
    t.true(result.ok, JSON.stringify(result))
  }
})

test('docs/socket-io.md shows the example that the tests run', (t) => {
  t.deepEqual(codeBlocks('docs/socket-io.md', 'js'), [readFileSync('examples/chat.mjs', 'utf8')])
})

test('docs/store.md and docs/mqtt.md show the examples that the tests run', (t) => {
  t.deepEqual(codeBlocks('docs/mqtt.md', 'js'), [readFileSync('examples/home.mjs', 'utf8')])
  const files = ['flags', 'invoice', 'nightly'].map((name) => readFileSync(`examples/${name}.mjs`, 'utf8'))
  t.deepEqual(codeBlocks('docs/store.md', 'js'), files)
})

test('docs/shared-state.md shows the examples that the tests run', (t) => {
  const files = ['settings'].map((name) => readFileSync(`examples/${name}.mjs`, 'utf8'))
  t.deepEqual(codeBlocks('docs/shared-state.md', 'js'), files)
})

test('docs/command-line.md has every command and every exit code', (t) => {
  const text = readFileSync('docs/command-line.md', 'utf8')
  for (const command of [...Object.keys(COMMANDS), 'keys', 'completion'])
    t.regex(text, new RegExp(`^\\| \`${command}[ \`]`, 'm'))
  for (const code of Object.values(EXIT)) t.regex(text, new RegExp(`^\\| ${code} \\| `, 'm'))
})

test('the example of a job worker runs and tells the repeatable job from the other', async (t) => {
  const lines = await run(tmpdir(), 'examples/job-worker.js')
  t.deepEqual(lines, [
    "cat.png is resized (worker's life 2)",
    'PEER_DOWN: the outcome is unknown, not safe to retry',
  ])
})

test('the example of a majority runs and waits for nobody else', async (t) => {
  const lines = await run(tmpdir(), 'examples/majority.js')
  // On a slow machine, foxtrot may be known as dead before the majority has agreed.
  t.regex(lines.pop() ?? '', /^ {2}foxtrot is missing: (not-awaited|dead)$/)
  t.deepEqual(lines, [
    'ok: true, 3 of 5 acked',
    '  bravo agrees to lunch',
    '  charlie agrees to lunch',
    '  delta agrees to lunch',
    '  echo is missing: not-awaited',
  ])
})

test('the example of topics shows the current values', async (t) => {
  const lines = await run(tmpdir(), 'examples/topics.js')
  t.deepEqual(lines, ['It is hot, says kitchen', 'site/hall/temperature: 18', 'site/kitchen/temperature: 25'])
})

test('the example of a client runs against a mesh and prints the tally', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const nodes = await Promise.all(['alpha', 'bravo'].map((name) => createNode({ name, peers })))
  t.teardown(() => Promise.all(nodes.map((node) => node.close())))
  await Promise.all(nodes.map((node) => node.ready()))
  const lines = await run(folderWith(t, peers), 'examples/client.js', 'bravo', 'hello')
  t.is(lines.length, 2)
  t.regex(lines[0] ?? '', /^alpha has it after \d+ ms$/)
  t.regex(lines[1] ?? '', /^bravo is up for \d+ s and sees 1 peers$/)
})

test('the example of an application in the simulator passes, and finds the bug in the hasty one', async (t) => {
  const lines = await run(tmpdir(), 'examples/replicated-counter.test.js')
  t.regex(lines.join('\n'), /^. pass 1\n. fail 0$/m)
  process.env.COUNTER = 'hasty'
  t.teardown(() => {
    delete process.env.COUNTER
  })
  const { out } = await t.throwsAsync<Error & { out: string }>(
    run(tmpdir(), 'examples/replicated-counter.test.js'),
  )
  t.regex(out, /Seed \d+ failed: Expected values to be strictly deep-equal/)
  t.regex(out, /Replay it: ZMQNET_SEED=\d+ /)
  t.regex(out, /The last 20 lines of its trace/)
})

test('the example of the farm in the simulator passes', async (t) => {
  const lines = await run(tmpdir(), 'examples/farm.test.js')
  t.regex(lines.join('\n'), /^. pass 1\n. fail 0$/m)
})

test('each example has a test here and a line in its README', (t) => {
  const names = readdirSync('examples').filter((name) => /\.m?js$/.test(name) && !PARTS.includes(name))
  const readme = readFileSync('examples/README.md', 'utf8')
  t.deepEqual(names.sort(), [
    'app.mjs',
    'chat.mjs',
    'client.js',
    'farm.test.js',
    'flags.mjs',
    'home.mjs',
    'invoice.mjs',
    'job-worker.js',
    'jobs.mjs',
    'majority.js',
    'nightly.mjs',
    'replicated-counter.test.js',
    'settings.mjs',
    'topics.js',
    'transfer.mjs',
    'worker.mjs',
  ])
  for (const name of names) t.true(readme.includes(`node examples/${name}`))
})

test('docs/errors.md has a section for each error code and no other, each with its outcome and what to do', (t) => {
  const [, union = ''] =
    /export type ErrorCode =\n((?: {2}\|.*\n)+)/.exec(readFileSync('src/errors.ts', 'utf8')) ?? []
  const codes = [...union.matchAll(/'([A-Z_]+)'/g)].map((match) => match[1])
  t.true(codes.length > 10)
  const [, ...sections] = readFileSync('docs/errors.md', 'utf8').split(/^## /m)
  t.deepEqual(
    sections.map((section) => section.split('\n')[0]),
    codes,
  )
  for (const section of sections) {
    t.regex(section, /^- Outcome: .*Safe to retry: /ms)
    t.regex(section, /^- What to do: /m)
  }
})

test('every bound in docs/architecture.md stands in the file that it names', (t) => {
  const rows = [...readFileSync('docs/architecture.md', 'utf8').matchAll(/\| `(\w+)` in (\S+\.ts) \|/g)]
  t.true(rows.length >= 20)
  for (const [, name = '', path = ''] of rows) {
    const source = readFileSync(join('src', path), 'utf8')
    t.regex(source, new RegExp(`(?:const ${name}\\b|^ {2}${name}: )`, 'm'), `${name} in ${path}`)
  }
})

test('every folder of the source is in the diagram of docs/architecture.md', (t) => {
  const [diagram = ''] = codeBlocks('docs/architecture.md', 'text')
  const folders = readdirSync('src', { withFileTypes: true }).filter((entry) => entry.isDirectory())
  t.deepEqual(
    folders.map(({ name }) => name).filter((name) => !diagram.includes(` ${name}/ `)),
    [],
  )
})

test('every file that docs/architecture.md names is there', (t) => {
  const text = readFileSync('docs/architecture.md', 'utf8')
  const names = [...text.matchAll(/`((?:[\w-]+\/)*[\w-]+\.ts)`/g)].map((match) => match[1] ?? '')
  t.true(names.length > 20)
  const all = readdirSync('src', { recursive: true, encoding: 'utf8' }).map((path) =>
    path.replaceAll('\\', '/'),
  )
  t.deepEqual(
    names.filter((name) => !all.some((path) => `/src/${path}`.endsWith(`/${name}`))),
    [],
  )
})

const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'bench/README.md',
  'examples/README.md',
  ...pathsUnder('docs', '.md'),
  ...pathsUnder('src', '.md'),
]

/** The files and folders to which a document links. */
function linksIn(document: string): string[] {
  const links = readFileSync(document, 'utf8').matchAll(/\]\((?!https?:|#)([^)#]+)/g)
  return [...links].map(([, link = '']) => link)
}

test('every link in the documents leads to a file', (t) => {
  for (const document of documents) {
    for (const link of linksIn(document)) {
      const target = resolve(dirname(document), link)
      t.true(existsSync(target), `${document}: ${link} (${pathToFileURL(target).pathname})`)
    }
  }
})

/** The headings of a page as the end of a link. */
function anchorsOf(page: string): string[] {
  const headings = readFileSync(page, 'utf8').matchAll(/^#+ (.*)$/gm)
  return [...headings].map(([, text = '']) =>
    text
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
}

test('every link to a part of a page leads to a heading', (t) => {
  for (const document of documents) {
    const links = readFileSync(document, 'utf8').matchAll(/\]\((?!https?:)([^)#]*)#([^)]+)\)/g)
    for (const [link, path = '', anchor = ''] of links) {
      const page = path === '' ? document : join(dirname(document), path)
      t.true(anchorsOf(page).includes(anchor), `${document}: ${link}`)
    }
  }
})

test('the documents of the package link only to files of the package', (t) => {
  const { files } = JSON.parse(readFileSync('package.json', 'utf8')) as { files: string[] }
  const isPacked = (path: string): boolean =>
    path === 'README.md' || files.some((packed) => path === packed || path.startsWith(`${packed}/`))
  const dead = documents.filter(isPacked).flatMap((document) =>
    linksIn(document)
      .filter((link) => !isPacked(join(dirname(document), link)))
      .map((link) => `${document}: ${link}`),
  )
  t.deepEqual(dead, [])
})
