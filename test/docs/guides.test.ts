/** The index leads to each page, the README has the measured figures, and guides have no tables of options. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { GUIDES, PAGES } from './blocks.ts'

const MAX_COLUMNS = 110

const textOf = (page: string): string => readFileSync(page, 'utf8')

test('no guide has a table of options', (t) => {
  t.deepEqual(
    GUIDES.filter((page) => /^\| *(?:option|flag)s? *\|/im.test(textOf(page))),
    [],
  )
})

test('docs/README.md links to each page', (t) => {
  const links = textOf('docs/README.md').replaceAll('](', '](docs/')
  t.deepEqual(
    PAGES.filter((page) => page !== 'README.md' && !links.includes(`](${page}`)),
    [],
  )
})

test('no line of the manual exceeds 110 columns, except for table rows', (t) => {
  const long = PAGES.flatMap((page) =>
    textOf(page)
      .split('\n')
      .filter((line) => line.length > MAX_COLUMNS && !line.startsWith('|'))
      .map((line) => `${page}: ${line}`),
  )
  t.deepEqual(long, [])
})

test('the README\'s figures match performance.md, with "no clear winner" where an interval includes 1', (t) => {
  const ratiosOf = (row: string) =>
    [...row.matchAll(/\*\*(\S+)\*\* \((\S+) to (\S+)\)/g)]
      .map(([, ratio, low, high]) => (Number(low) <= 1 && Number(high) >= 1 ? 'no clear winner' : ratio))
      .join(' | ')
  const measured = textOf('docs/reference/performance.md').split('\n').map(ratiosOf)
  const rows = [...textOf('README.md').matchAll(/^\| \d.*? \| (.*) \|$/gm)].map(([, cells]) => cells)
  t.true(rows.length > 0)
  for (const row of rows) t.true(measured.includes(row), row)
})
