/**
 * What holds for the project as a whole: a reason for each dependency, and that it speaks of itself alone,
 * never of the machine on which it was written.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { pathsUnder, readSources } from './source-file.ts'

const manifest = JSON.parse(readFileSync('package.json', 'utf8'))

test('each run-time dependency has a decision that names it in its title', (t) => {
  const folder = 'docs/internals/decisions'
  const titles = readdirSync(folder).map(
    (name) => readFileSync(`${folder}/${name}`, 'utf8').split('\n')[0] ?? '',
  )
  const names = Object.keys(manifest.dependencies)
  t.true(names.length > 0)
  t.deepEqual(
    names.filter((name) => !titles.some((title) => title.split(/[\s:,]+/).includes(name))),
    [],
  )
})

const FOLDERS = ['.ci', 'bench', 'bin', 'docs', 'examples', 'schema', 'scripts', 'src', 'test']
const IS_TEXT = /\.(?:[cm]?[jt]s|css|html|json|md|txt|ya?ml|sh)$|(?:^|\/)(?:[A-Z]+|run|cluster|\.\w+)$/

/** All texts of the project but the lock file, whose addresses are checked on their own. */
function texts(): readonly { readonly path: string; readonly text: string }[] {
  const inFolders = FOLDERS.filter((folder) => existsSync(folder)).flatMap((folder) => pathsUnder(folder, ''))
  const atTop = readdirSync('.', { withFileTypes: true }).flatMap((entry) =>
    entry.isFile() ? [entry.name] : [],
  )
  // In a worktree .git is a file, with the path of the repository.
  const leftOut = ['package-lock.json', '.git']
  return [...inFolders, ...atTop.filter((name) => !leftOut.includes(name))]
    .filter((path) => IS_TEXT.test(path))
    .map((path) => ({ path, text: readFileSync(path, 'utf8') }))
}

/** The samples stand in pieces, so that this file does not find itself. */
const HOME_PATHS = new RegExp(`(?<![\\w.~-])/(?:${['home', 'work', 'root', 'Users', 'mnt'].join('|')})/\\w`)
const REGISTRIES = new RegExp(
  ['regis' + 'try=', '//regis' + 'try\\.', '_auth' + 'Token', 'arti' + 'factory'].join('|'),
  'i',
)

test('the project names no folder of a machine and no package registry', (t) => {
  const all = texts()
  t.true(all.length > 50)
  const found = all.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, index) =>
        HOME_PATHS.test(line) || REGISTRIES.test(line) ? [`${path}:${index + 1}: ${line}`] : [],
      ),
  )
  t.deepEqual(found, [])
})

test('the search for folders of a machine finds what it is to find', (t) => {
  t.regex(`cd /${'work'}/x`, HOME_PATHS)
  t.regex(`"/${'home'}/me/x"`, HOME_PATHS)
  t.notRegex('src/work/x and ./home/x', HOME_PATHS)
  t.regex(`https://${'regis'}try.example.com/x`, REGISTRIES)
})

test('the lock file records no download addresses', (t) => {
  t.false(readFileSync('package-lock.json', 'utf8').includes('"resolved":'))
})

test('one file starts the processes of all tests', (t) => {
  // A user's program stands in a string, so its imports do not count.
  const starters = readSources('test').filter(({ imports }) =>
    imports.some(({ specifier }) => specifier?.replace('node:', '') === 'child_process'),
  )
  t.deepEqual(
    starters.map(({ path }) => path),
    ['test/support/child.ts'],
  )
})

test('the gate names a test that cannot run on this machine, and does not count it as passed', async (t) => {
  const { resultsOf } = await import(pathToFileURL('scripts/test-reporter.js').href)
  const passed = (log) => resultsOf({ type: 'test-passed', title: 'a', logs: [log] })
  t.deepEqual(passed('skipped: no browser'), [{ title: 'a', skipped: 'no browser' }])
  t.deepEqual(passed('took 3 ms'), [{ title: 'a', skipped: undefined }])
  t.deepEqual(passed('left to --all'), [])
  t.like(resultsOf({ type: 'selected-test', title: 'a', skip: true }), [{ skipped: 'it is marked so' }])
})

test(`the gate locates a ${'computed'} title that hangs, and a crash of a shared process`, async (t) => {
  const { resultsOf } = await import(pathToFileURL('scripts/test-reporter.js').href)
  const [testFile, file] = ['dist/shared/pure.js', 'test/house/project.test.ts']
  const title = t.title.split(' › ').at(-1)
  const pendingTests = new Map([[testFile, [`house/project.test.ts › ${title}`]]])
  const lines = readFileSync(file, 'utf8').split('\n')
  const line = lines.findIndex((each) => each.startsWith('test(`the gate locates')) + 1
  t.like(resultsOf({ type: 'timeout', period: 5, pendingTests }), [
    { title, followUp: [`in: ${file}:${line}`, `alone: npm test -- ${file} --match "${title}"`] },
  ])
  const err = { stack: `Error: aborted\n    at Socket (/a b/${file}:7:1)` }
  t.like(resultsOf({ type: 'uncaught-exception', testFile, err }), [
    { title: 'Error: aborted', followUp: [`in: ${file}:7`, `alone: npm test -- ${file}`] },
  ])
  t.is(resultsOf({ type: 'worker-finished', testFile, forcedExit: true }).length, 1)
  t.is(resultsOf({ type: 'worker-finished', testFile, forcedExit: false }).length, 0)
})

test('each entry of the plan of the gate names a test, and no file runs in two places', async (t) => {
  const plan = await import(pathToFileURL('scripts/test-plan.js').href)
  const { isIn, LONG, OWN_PROCESS, SHARED } = plan
  const files = pathsUnder('test', '.test.ts').map((path) => path.slice('test/'.length))
  const lists = [plan.PURE, plan.SIMULATED, plan.DISK_HEAVY, plan.MULTICAST, plan.SOLO]
  t.deepEqual(
    [LONG, OWN_PROCESS, ...Object.values(SHARED), ...lists]
      .flat()
      .filter((start) => !files.some((file) => file.startsWith(start))),
    [],
  )
  t.deepEqual(
    files.filter((file) => lists.filter((list) => isIn(list, file)).length > 1),
    [],
  )
})

test('each value of errors.ts is public, because the bundles of the entries take it from there', async (t) => {
  const [errors, index] = await Promise.all([import('../../src/errors.ts'), import('../../src/index.ts')])
  t.like({ ...index }, { ...errors })
})
