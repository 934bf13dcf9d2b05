/** What holds for the project as a whole. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { readSources } from './source-file.ts'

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

test('each value of errors.ts is public, because the bundles of the entries take it from there', async (t) => {
  const [errors, index] = await Promise.all([import('../../src/errors.ts'), import('../../src/index.ts')])
  t.like({ ...index }, { ...errors })
})
