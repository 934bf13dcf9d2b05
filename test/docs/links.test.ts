/** The links in the documents lead somewhere, also in the package. So do the names of pages in code. */

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, posix, resolve } from 'node:path'
import test from 'ava'
import { pathsUnder } from '../house/source-file.ts'

const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'llms.txt',
  'bench/README.md',
  'fuzz/README.md',
  ...pathsUnder('examples', '.md'),
  ...pathsUnder('docs', '.md'),
  ...pathsUnder('src', '.md'),
]

/** The files and folders to which a document links. */
function linksIn(document: string): string[] {
  const links = readFileSync(document, 'utf8').matchAll(/\]\((?!https?:|#)([^)#]+)/g)
  return [...links].map(([, link = '']) => link)
}

test('every relative link in the Markdown files points to an existing file', (t) => {
  for (const document of documents) {
    for (const link of linksIn(document)) {
      const target = resolve(dirname(document), link)
      t.true(existsSync(target), `${document}: ${link}`)
    }
  }
})

/** The headings of a page as the end of a link. */
function anchorsOf(page: string): string[] {
  const headings = readFileSync(page, 'utf8').matchAll(/^#+ (.*)$/gm)
  return [...headings].map(([, text = '']) =>
    text
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
}

test('every link with an #anchor points to an existing heading', (t) => {
  for (const document of documents) {
    const links = readFileSync(document, 'utf8').matchAll(/\]\((?!https?:)([^)#]*)#([^)]+)\)/g)
    for (const [link, path = '', anchor = ''] of links) {
      const page = path === '' ? document : join(dirname(document), path)
      t.true(anchorsOf(page).includes(anchor), `${document}: ${link}`)
    }
  }
})

test('every Prometheus alert has a duration, a severity, a summary, and a valid runbook link', (t) => {
  const rules = readFileSync('examples/deploy/alerts.yml', 'utf8').split('- alert: ').slice(1)
  t.true(rules.length > 10)
  for (const rule of rules) {
    t.regex(rule, /for: \d+m\n.*severity: (warning|critical).*summary: \S/s)
    const [, page = '', anchor = ''] = /runbook: (\S+)#(\S+)/.exec(rule) ?? []
    t.true(existsSync(page) && anchorsOf(page).includes(anchor), rule)
  }
})

test('Markdown files in the npm package link only to files that the package includes', (t) => {
  const { files } = JSON.parse(readFileSync('package.json', 'utf8')) as { files: string[] }
  const isPacked = (path: string): boolean =>
    path === 'README.md' || files.some((packed) => path === packed || path.startsWith(`${packed}/`))
  const dead = documents.filter(isPacked).flatMap((document) =>
    linksIn(document)
      .filter((link) => !isPacked(posix.join(dirname(document), link)))
      .map((link) => `${document}: ${link}`),
  )
  t.deepEqual(dead, [])
})

test('every docs page that the source or an example mentions exists', (t) => {
  const files = [...pathsUnder('src', '.ts'), ...pathsUnder('examples', '')]
  const named = files.flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(/docs\/[\w/-]+\.md/g)].map(([page]) => ({ file, page })),
  )
  t.true(named.length > 20)
  t.deepEqual(
    named.filter(({ page }) => !existsSync(page)),
    [],
  )
})
