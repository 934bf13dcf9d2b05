/** A planted fault (test/soak/mutants) is worth something only while its place is still in the source. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { MUTANTS } from '../soak/mutants/list.ts'

test('the search string of each mutant in test/soak/mutants occurs exactly once in its source file', (t) => {
  const lost = MUTANTS.filter(({ file, find }) => readFileSync(file, 'utf8').split(find).length !== 2)
  t.deepEqual(
    lost.map(({ name, file }) => `${name} (${file})`),
    [],
  )
})
