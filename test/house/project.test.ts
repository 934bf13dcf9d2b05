/** What holds for the project as a whole, and the runner of its tests. */

import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { pathsUnder, readSources } from './source-file.ts'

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
