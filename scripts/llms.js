/**
 * Writes llms.txt, an index of the manual for language models (https://llmstxt.org), from the README's
 * introduction and the lists of docs/README.md. A test compares the file with this output.
 *
 * Usage: npm run api
 */

import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ROOT } from './setup.js'

const read = (path) => readFileSync(join(ROOT, path), 'utf8').replaceAll('\r\n', '\n')
const linksIn = (text) => text.match(/\[[^\]]+\]\([^)]+\)/g) ?? []
const titleOf = (link) => /^# (.*)/m.exec(read(/\(([^)#]+)/.exec(link)[1]))[1]

/** The text of llms.txt. */
export function describeManual() {
  const [title, introduction] = read('README.md').split('\n\n')
  const index = read('docs/README.md').replaceAll('](', '](docs/').replaceAll('docs/../', '')
  const [, table, reference] = index.split(/^## .*/m)
  const guides = linksIn(table).map((link) => `- ${link}: ${titleOf(link)}`)
  const sections = [
    title,
    `> ${introduction.split('. ', 1)[0]}.`,
    '## Guides',
    ['- [README](README.md): install it, and run a first program', ...guides].join('\n'),
    '## Reference',
    linksIn(reference)
      .map((link) => `- ${link}`)
      .join('\n'),
  ]
  return `${sections.join('\n\n')}\n`
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url))
  writeFileSync(join(ROOT, 'llms.txt'), describeManual())
