/** The guides stay short, show code, and leave the lists of options to the reference. */

import { readdirSync, readFileSync } from 'node:fs'
import test from 'ava'
import { blocksIn, GUIDES, PAGES } from './blocks.ts'

const MAX_WORDS = 22_000
const MIN_SHARE_OF_CODE = 0.2
const MAX_COLUMNS = 110

const wordsIn = (texts: readonly string[]): number => texts.join(' ').split(/\s+/).length
const textOf = (page: string): string => readFileSync(page, 'utf8')

test('docs/ has five folders and nothing else', (t) => {
  t.deepEqual(readdirSync('docs').sort(), ['guides', 'internals', 'operate', 'reference', 'start'])
})

test('the guides are within their budget of words, and a good part is code', (t) => {
  const words = wordsIn(GUIDES.map(textOf))
  const code = wordsIn(GUIDES.flatMap((page) => blocksIn(page)).map(({ code }) => code))
  t.true(words <= MAX_WORDS, `${words} words: move special cases to docs/reference/`)
  t.true(code >= MIN_SHARE_OF_CODE * words, `only ${code} of ${words} words are code`)
})

test('no guide has a table of options', (t) => {
  t.deepEqual(
    GUIDES.filter((page) => /^\| *(?:option|flag)s? *\|/im.test(textOf(page))),
    [],
  )
})

test('the README links to each page', (t) => {
  t.deepEqual(
    PAGES.filter((page) => page !== 'README.md' && !textOf('README.md').includes(`](${page}`)),
    [],
  )
})

test('the first screen of the README says how to run, test and install', (t) => {
  const screen = textOf('README.md').split('\n').slice(0, 25).join('\n')
  const { version } = JSON.parse(textOf('package.json')) as { version: string }
  const texts = ['npm start', 'npm test', '-p peers.json serve -n', 'send -n', 'npm install git+']
  for (const text of [...texts, `${version}.tgz`]) t.true(screen.includes(text), text)
})

test('only the rows of tables are longer than a line', (t) => {
  const long = PAGES.flatMap((page) =>
    textOf(page)
      .split('\n')
      .filter((line) => line.length > MAX_COLUMNS && !line.startsWith('|'))
      .map((line) => `${page}: ${line}`),
  )
  t.deepEqual(long, [])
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
