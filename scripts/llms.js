/**
 * Writes llms.txt, an index of the manual for language models (https://llmstxt.org), from the README's
 * introduction, table of guides and list of reference pages. A test compares the file with this output.
 *
 * Usage: npm run api
 */

import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ROOT } from './setup.js'

const linksIn = (text) => text.match(/\[[^\]]+\]\([^)]+\)/g) ?? []
const titleOf = (link) => /^# (.*)/m.exec(readFileSync(join(ROOT, /\(([^)#]+)/.exec(link)[1]), 'utf8'))[1]

/** The text of llms.txt. */
export function describeManual() {
  const readme = readFileSync(join(ROOT, 'README.md'), 'utf8').replaceAll('\r\n', '\n')
  const [title, introduction] = readme.split('\n\n')
  const [table, reference] = readme.split('## Documentation\n\n')[1].split('\n\n')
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
