/** The runner of the tests reads the report of the ava that is installed, and the marks in the names. */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { startProgram } from '../support/child.ts'
import { temporaryFolder } from '../support/mesh.ts'
import { pathsUnder } from './source-file.ts'

const load = (name) => import(pathToFileURL(`scripts/${name}.js`).href)
/** The samples bear this file's name, because the runner looks up the line of a title in the source. */
const SELF = 'house/runner.test'
const SAMPLES = {
  [`test/${SELF}.js`]: `
    test('passes', (t) => t.pass())
    test('lacks', (t) => (t.log('skipped: no browser'), t.pass()))
    test('waits', (t) => (t.log('left to --all'), t.pass()))
    test['skip']('is marked', () => {})
    test('a "sample" that differs', (t) => t.is(1, 2))
    test('a sample that throws', () => Promise.reject(new Error('first\\n\\nsecond')))`,
  'shared/real-time-house-0.js': `
    test.serial('${SELF}.ts › a shared sample', (t) => t.fail())
    test.serial('${SELF}.ts › crashes', () => new Promise(() => setImmediate(() => missing())))`,
}

test('parseReport() reads each ava result, and gives the location and rerun command of each failure', async (t) => {
  const cwd = temporaryFolder(t)
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'), 'junction')
  const ava = { files: ['dist/**/*.js'], workerThreads: false, timeout: '5m' }
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ type: 'module', ava }))
  for (const [path, code] of Object.entries(SAMPLES)) {
    mkdirSync(dirname(join(cwd, 'dist', path)), { recursive: true })
    writeFileSync(join(cwd, 'dist', path), `import test from 'ava'${code}`)
  }
  const options = { cwd, env: { TERM: 'xterm-256color' } }
  const { out } = await startProgram(
    t,
    process.execPath,
    ['node_modules/ava/entrypoints/cli.mjs'],
    options,
  ).ended()
  const results = (await load('test-results')).parseReport(out, Object.keys(SAMPLES))
  const [failed, others] = [true, false].map((is) => results.filter((each) => 'details' in each === is))
  t.deepEqual(others.map(({ skipped }) => skipped).sort(), ['it is marked so', 'no browser', undefined], out)
  const alone = `alone: npm test -- test/${SELF}.ts`
  t.deepEqual([...new Set(failed.map(({ followUp }) => followUp[1]))].sort(), [
    alone,
    `${alone} --match "a *sample* that differs"`,
    `${alone} --match "a sample that throws"`,
    `${alone} --match "a shared sample"`,
  ])
  t.regex(failed.find(({ title }) => title.endsWith('differs')).followUp[0], /runner\.test\.ts:\d+$/)
  t.regex(failed.find(({ title }) => title.startsWith('Uncaught')).details, /missing is not defined/)
})

test('parseReport() names a test that timed out, and the source line of its title', async (t) => {
  const report = `  ✘ Timed out while running tests\n\n  ◌ pure › ${SELF}.ts › the gate names a test that hangs\n`
  const [{ title, followUp }] = (await load('test-results')).parseReport(report, [])
  t.deepEqual(
    [title, /^in: .*runner\.test\.ts:\d+$/.test(followUp[0])],
    ['the gate names a test that hangs', true],
  )
})

test('test file names have only known suffixes (such as .long), and each file runs in exactly one process', async (t) => {
  const { hasMark, MARKS, toProcesses } = await load('test-plan')
  const files = pathsUnder('test', '.test.ts').map((path) => path.slice('test/'.length))
  // Words that say what a file is about, and not how it runs.
  const known = [...MARKS, 'counters', 'restores']
  const isOdd = (file) =>
    file
      .split('/')
      .at(-1)
      .split('.')
      .slice(1, -2)
      .some((word) => !known.includes(word)) ||
    ['sim', 'solo', 'multicast', 'disk'].filter((mark) => hasMark(file, mark)).length > 1
  t.deepEqual(files.filter(isOdd), [])
  t.deepEqual(toProcesses(files).flat().sort(), files.toSorted())
})

test('toProcesses() puts small folders in one process, but gives .long and .own files their own', async (t) => {
  const { isQuickFile, toProcesses } = await load('test-plan')
  const [quick, costly, long, own] = [
    'a/x.test.js',
    'b/x.costly.test.js',
    'b/x.long.test.js',
    'c/x.own.test.js',
  ]
  t.deepEqual(toProcesses([quick, costly, long, own]), [[quick, costly], [long], [own]])
  t.deepEqual([quick, costly, long, own].filter(isQuickFile), [quick, own])
})

test('findCostly() reports a quick test file that takes too large a share of the CPU time', async (t) => {
  const { findCostly } = await load('test-plan')
  const costs = {
    'test/a.test.ts': 1,
    'test/b.test.ts': 9,
    'test/processes/tour.own.test.ts': 50,
    'shared/0.js': 40,
  }
  const times = Object.entries(costs).map(([file, cpu]) => ({ file, cpu }))
  t.deepEqual(findCostly(times), [times[1]])
})

test('each test file that uses only the simulator has .sim in its name', async (t) => {
  const { hasMark } = await load('test-plan')
  const isReal =
    /\b(start(Node|Mesh|Client|Program)|createNode|realWorld|runToEnd|runOk|withRelease)\b|@nestjs/
  const unmarked = pathsUnder('test', '.test.ts').filter((path) => {
    const text = readFileSync(path, 'utf8')
    const isPlaced = hasMark(path, 'sim') || hasMark(path, 'multicast')
    return /\b(simulate|forEachSeed)\(|new CountedMesh/.test(text) && !isReal.test(text) && !isPlaced
  })
  t.deepEqual(unmarked, [])
})
