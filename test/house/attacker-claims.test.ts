/** Each "cannot" of the security reference has tests, which test/hostile/README.md lists. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { pathsUnder } from './source-file.ts'

const read = (path) => readFileSync(path, 'utf8')
const toPlainText = (cell) => cell.replace(/\[(.*?)\]\(.*?\)/g, '$1').replaceAll('**', '')

/** Returns the cells of the first table, without its head. */
function parseTable(text: string): string[][] {
  const rows =
    text
      .match(/(?:^\|.*\n)+/m)?.[0]
      .trim()
      .split('\n') ?? []
  return rows.slice(2).map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => toPlainText(cell.trim())),
  )
}

function readSections() {
  return read('test/hostile/README.md')
    .split(/^### /m)
    .slice(1)
    .map((text) => ({
      who: text.split('\n')[0],
      cannot: text.match(/^> (.*)/m)?.[1],
      rows: parseTable(text),
    }))
}

function hasTest(file: string, title: string): boolean {
  const path = pathsUnder('test', '.test.ts').find((each) =>
    each.startsWith(`test/${file.replaceAll('`', '')}.`),
  )
  const source = path ? read(path).replace(/\$\{\w+\}/g, '…') : ''
  return ["'", '"', '`'].some((quote) => source.includes(`${quote}${title}${quote}`))
}

test('test/hostile/README.md quotes each claim in security.md about what an attacker cannot do', (t) => {
  const table = parseTable(read('docs/reference/security.md').split('## What an attacker can do')[1])
  t.deepEqual(
    readSections().map(({ who, cannot }) => [who, cannot]),
    table.flatMap(([who, , cannot]) => (cannot === '' ? [] : [[who, cannot]])),
  )
})

test('test/hostile/README.md lists tests for each security claim, and all of them exist', (t) => {
  for (const { who, rows } of readSections()) {
    t.not(rows.length, 0, who)
    t.deepEqual(
      rows.filter(([, file, title]) => !hasTest(file, title)),
      [],
    )
  }
})
