/**
 * Writes docs/api.md: everything that the package exports, with the types and comments of the sources. A test
 * compares the file with what this script would write.
 *
 * Usage: npm run api
 */

import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { API, SymbolFlags } from 'typescript/unstable/sync'
import { ROOT } from './setup.js'

const PATH = join(ROOT, 'docs', 'api.md')
const MAX_COLUMNS = 110

const INTRODUCTION = `# API reference

Everything that the package exports. \`npm run api\` writes this page from the sources. Begin with
[createNode](#createnode), [NodeOptions](#nodeoptions) and [Node](#node). All times are in milliseconds.`

/**
 * With a contract, the compiler checks bodies and replies. The types that do this are hard to read, so the
 * reference has short names for them.
 */
const SHORT_TYPES = [
  [/^(\w+)<(?:Verb|Filter|Topic) extends .+?>(?=\()/, '$1'],
  [/BodyOf<Contract, Verb>/g, 'Body'],
  [/ReplyOf<Contract, Verb>/g, 'Reply'],
  [/ItemOf<Contract, Verb>/g, 'Item'],
  [/ValueOf<Topics, Filter>|Topics\[Topic\]/g, 'Value'],
  [/: (?:Verb|Filter|Topic)\b/g, ': string'],
  [/\.\.\.rest: Arguments<Body, (.+?)>(?=\))/, 'body?: Body, options?: $1'],
]

/** The text of docs/api.md. */
export function describeApi() {
  const entries = entryPoints()
  // The project exists only in memory: the exported files, and what they import.
  const config = join(ROOT, 'api.tsconfig.json')
  const text = JSON.stringify({ extends: './tsconfig.json', include: [], files: Object.values(entries) })
  const isConfig = (path) => path === config || undefined
  const api = new API({ cwd: ROOT, fs: { fileExists: isConfig, readFile: (path) => isConfig(path) && text } })
  try {
    const [{ program, checker }] = api.updateSnapshot({ openProjects: [config] }).getProjects()
    const sections = Object.entries(entries).map(([name, path]) => {
      const module = checker.getSymbolAtLocation(program.getSourceFile(path))
      const symbols = checker.getExportsOfModule(module).map((symbol) => originOf(symbol, checker))
      return [`## ${name}`, ...inOrder(symbols).map((symbol) => describe(symbol, checker))]
    })
    return `${[INTRODUCTION, ...sections.flat()].join('\n\n')}\n`
  } finally {
    api.close()
  }
}

/** What can be imported, and the source of each. */
function entryPoints() {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const typed = Object.entries(exports).flatMap(([name, target]) => {
    // An entry that differs for `import` and `require` has the same types in both.
    const types = target.types ?? target.require?.types
    return types === undefined ? [] : [[name, types]]
  })
  return Object.fromEntries(
    typed.map(([name, types]) => [
      name.replace('.', 'zmqnet'),
      join(ROOT, types.replace('dist/library/types', 'src').replace('.d.ts', '.ts')),
    ]),
  )
}

function originOf(symbol, checker) {
  return symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

/** First what a program can call, then the types by name. */
function inOrder(symbols) {
  const values = symbols.filter(({ flags }) => flags & SymbolFlags.Value)
  const types = symbols.filter((symbol) => !values.includes(symbol))
  return [...values, ...types.sort(byName)]
}

function byName(one, other) {
  return one.name < other.name ? -1 : 1
}

function describe(symbol, checker) {
  const declarations = declarationsOf(symbol)
  const members = membersOf(symbol, checker).map(describeMember)
  const content = members.length > 0 ? members : ['```ts', ...declarations.map(signatureOf), '```']
  const comments = symbol
    .getDocumentationComment(checker)
    .split('\n\n')
    .filter((text) => text !== '')
  return [`### ${symbol.name}`, ...comments.map((text) => wrap(text)), content.join('\n')].join('\n\n')
}

/** The members with all their declarations: those of a class itself, those of an interface with its bases. */
function membersOf(symbol, checker) {
  if (symbol.flags & SymbolFlags.Class) {
    const [{ members }] = declarationsOf(symbol)
    return members
      .filter((one) => !/^(?:private|override|(?:readonly |async |get )?#)/.test(one.getText()))
      .map((one) => [one])
  }
  if (!(symbol.flags & SymbolFlags.Interface)) return []
  const properties = [...checker.getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))]
  const inherits = declarationsOf(symbol).some(({ heritageClauses }) => heritageClauses !== undefined)
  if (inherits) properties.sort(byName)
  return properties.map(declarationsOf).filter((declarations) => declarations.length > 0)
}

/** Those of this package, without the implementation of a function that has several signatures. */
function declarationsOf(symbol) {
  const own = symbol.declarations.filter(({ path }) => !path.includes('/node_modules/'))
  const nodes = own.map((declaration) => declaration.resolve())
  return nodes.length > 1 ? nodes.filter(({ body }) => body === undefined) : nodes
}

function describeMember(declarations) {
  const signatures = declarations.map((node) => `\`${shorten(signatureOf(node))}\``).join(', ')
  const comment = declarations.map(commentOf).join(' ').trim()
  return wrap(comment === '' ? `- ${signatures}` : `- ${signatures}: ${comment}`, '  ')
}

function signatureOf(node) {
  const text = node.getText()
  const head = node.body === undefined ? text : text.slice(0, node.body.getStart() - node.getStart())
  return head.replace(/^(?:export |async |function )+|\breadonly /g, '').trim()
}

/** In one line, without the types of contracts. */
function shorten(signature) {
  const line = signature
    .replace(/(?<=[\w\])'>])\n\s*(?=[\w'"]+\??:)/g, '; ')
    .replace(/(?<=[(])\s+|,?\s+(?=[)])/g, '')
    .replace(/\s+/g, ' ')
  return SHORT_TYPES.reduce((text, [pattern, short]) => text.replace(pattern, short), line)
}

function commentOf(node) {
  const text = node.jsDoc?.at(-1)?.getText() ?? ''
  return text.replace(/^\/\*\*|\*\/$|^ *\*(?!\/)/gm, '').trim()
}

/** Breaks lines, and begins each but the first with `indent`. */
function wrap(text, indent = '') {
  const lines = ['']
  for (const word of text.split(/\s+/)) {
    const line = lines.at(-1)
    if (line.length + 1 + word.length > MAX_COLUMNS) lines.push(indent + word)
    else lines[lines.length - 1] = line === '' ? word : `${line} ${word}`
  }
  return lines.join('\n')
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  writeFileSync(PATH, describeApi())
}
