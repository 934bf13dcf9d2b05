/** A clause such as B12 is a promise with a number. Whoever reads it in a test must find what it says. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { malformedVectors, vectors } from '../core/wire/vectors.ts'
import { MUTANTS } from '../soak/mutants/list.ts'
import { pathsUnder } from './source-file.ts'

const page = readFileSync('docs/reference/protocol.md', 'utf8')
const definitions = [...pathsUnder('docs', '.md'), ...pathsUnder('src', '.md')].flatMap((path) =>
  [...readFileSync(path, 'utf8').matchAll(/^(?:-|\|) \*\*([A-Z]\d+)\b/gm)].map(([, clause]) => ({
    clause,
    path,
  })),
)
const defined = new Set(definitions.map(({ clause }) => clause))

function unknown(clauses: readonly string[]): readonly string[] {
  return clauses.filter((clause) => !defined.has(clause))
}

test('each rule number (such as B12) in a test title, vector or mutant is defined in docs/ or src/', (t) => {
  const titles = pathsUnder('test', '.test.ts').flatMap((path) => [
    ...readFileSync(path, 'utf8').matchAll(/^ *(?:test(?:\.serial)?\()?['`]((?:[A-Z]\d+(?:, )?)+): /gm),
  ])
  t.true(titles.length > 200)
  t.deepEqual(unknown(titles.flatMap(([, clauses = '']) => clauses.split(', '))), [])
  t.deepEqual(unknown([...vectors, ...malformedVectors].map(({ clause }) => clause)), [])
  t.deepEqual(unknown(MUTANTS.flatMap(({ clause }) => clause ?? [])), [])
})

test('each rule number that docs/reference/protocol.md mentions is defined', (t) => {
  const named = [...page.matchAll(/\b[BCJKLMORSUX]\d{1,2}\b/g)].map(([clause]) => clause)
  t.true(named.length > 100)
  t.deepEqual(unknown(named), [])
})

test('no rule number (such as B12) is defined twice in the documentation', (t) => {
  const doubles = definitions.filter((one) =>
    definitions.some((other) => other !== one && other.clause === one.clause),
  )
  t.true(definitions.length > 200)
  t.deepEqual(doubles, [])
})
