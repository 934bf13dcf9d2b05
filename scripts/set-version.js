/**
 * Copies the version of package.json to the source, and to each page that names the package's file. `npm version`
 * runs this after it has changed package.json and the lock file.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { filesUnder, ROOT } from './setup.js'

const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
const pages = [join(ROOT, 'README.md'), ...filesUnder(join(ROOT, 'docs'))]

function replaceIn(path, pattern) {
  const text = readFileSync(path, 'utf8')
  if (pattern.test(text)) writeFileSync(path, text.replace(new RegExp(pattern, 'g'), version))
}

replaceIn(join(ROOT, 'src/node/member/local-metadata.ts'), /(?<=export const VERSION = ')[^']+/)
for (const page of pages.filter((path) => path.endsWith('.md')))
  replaceIn(page, /(?<=zmqnet-)\d[\w.-]*(?=\.tgz)/)
