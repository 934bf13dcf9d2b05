/** The README leads to each page, and its figures are the measured ones. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { PAGES } from './blocks.ts'

const textOf = (page: string): string => readFileSync(page, 'utf8')

test('the README links to each page', (t) => {
  t.deepEqual(
    PAGES.filter((page) => page !== 'README.md' && !textOf('README.md').includes(`](${page}`)),
    [],
  )
})

test('the figures of the README are those of the page on performance, and no interval includes 1', (t) => {
  const ratiosOf = (row: string) =>
    [...row.matchAll(/\*\*(\S+)\*\* \((\S+) to (\S+)\)/g)]
      .map(([, ratio, low, high]) => (Number(low) <= 1 && Number(high) >= 1 ? 'no clear winner' : ratio))
      .join(' | ')
  const measured = textOf('docs/reference/performance.md').split('\n').map(ratiosOf)
  const rows = [...textOf('README.md').matchAll(/^\| \d.*? \| (.*) \|$/gm)].map(([, cells]) => cells)
  t.true(rows.length > 0)
  for (const row of rows) t.true(measured.includes(row), row)
})
