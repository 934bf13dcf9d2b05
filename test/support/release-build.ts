/**
 * Builds an earlier release from its commit, once for all tests and runs. It runs with the packages that are
 * installed today, which it finds above its folder.
 */

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { COMMITS } from '../releases/commits.ts'
import { probe, runSync } from './child.ts'

const CACHE = resolve('node_modules/.cache/zmqnet-releases')
const require = createRequire(import.meta.url)

/** The folder of the release with this name or commit, or undefined in a copy without the commit. */
export function builtRelease(name: string): string | undefined {
  const commit = COMMITS[name] ?? /^[\da-f]{7,40}$/.exec(name)?.[0]
  if (commit === undefined) throw new Error(`test/releases/commits.ts lacks the release ${name}`)
  return builtCommit(commit)
}

/** The folder of the build of a commit, or undefined if this clone lacks it. `commit` is a hash. */
export function builtCommit(commit: string): string | undefined {
  const recipe = readFileSync(import.meta.filename, 'utf8') + require('esbuild/package.json').version
  const folder = join(CACHE, `${commit}-${createHash('sha256').update(recipe).digest('hex').slice(0, 12)}`)
  if (existsSync(folder)) return folder
  if (probe('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: '.' }).code !== 0) return undefined
  // The folder appears whole or not at all. Of several processes that build at once, the first one wins.
  mkdirSync(CACHE, { recursive: true })
  const draft = mkdtempSync(`${folder}-draft-`)
  try {
    build(commit, draft)
    renameSync(draft, folder)
  } catch (error) {
    if (!existsSync(folder)) throw error
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
  return folder
}

/** The file of a release's library. Undefined if this clone lacks the commit. */
export function libraryOf(name: string): string | undefined {
  const folder = builtRelease(name)
  return folder && join(folder, 'library.cjs')
}

function build(commit: string, folder: string): void {
  const paths = ['package.json', 'tsconfig.json', 'README.md', 'src', 'docs', 'examples']
  const input = runSync('git', ['archive', commit, ...paths], { cwd: '.' })
  runSync('tar', ['-x', '-C', folder], { input })
  const { buildSync } = require('esbuild')
  const common = { absWorkingDir: folder, outdir: '.', bundle: true, platform: 'node', packages: 'external' }
  const adapters = 'src/integrations'
  // One bundle, so that the entries have the same classes. Nest loads slowly, so only on demand.
  const entries = ["export * from './src/index.ts'", `export * as mqtt from './${adapters}/mqtt/server.ts'`]
  // The first writers of stored data lack Nest and PostgreSQL.
  if (existsSync(join(folder, adapters, 'nest')))
    entries.push(`export const loadNest = () => import('./${adapters}/nest/index.ts')`)
  entries.push(`export const loadEtcd = () => import('./${adapters}/etcd/store.ts')`)
  if (existsSync(join(folder, adapters, 'postgres')))
    entries.push(`export * as postgres from './${adapters}/postgres/store.ts'`)
  writeFileSync(join(folder, 'library.ts'), entries.join('\n'))
  // No test opens its live page in a browser, so the style and the script are left out.
  const html = readFileSync(join(folder, adapters, 'http/page/index.html'), 'utf8')
  writeFileSync(join(folder, adapters, 'http/page.js'), `export const PAGE = ${JSON.stringify(html)}`)
  buildSync({ ...common, entryPoints: [`${adapters}/lmdb/lmdb-process.ts`], format: 'esm' })
  buildSync({
    ...common,
    entryPoints: {
      library: 'library.ts',
      command: 'src/cli/main.ts',
      adapter: `${adapters}/socket.io/adapter.ts`,
      yjs: `${adapters}/yjs/provider.ts`,
      sim: 'src/sim/index.ts',
      http: `${adapters}/http/server.ts`,
    },
    outExtension: { '.js': '.cjs' },
    alias: { 'msgpackr/pack': 'msgpackr/index-no-eval' },
    define: {
      'import.meta.url': '__filename',
      'import.meta.filename': '__filename',
      'import.meta.dirname': '__dirname',
    },
  })
  // `zmqnet cluster` starts its nodes with this file of its own package, whose modules are ES modules.
  mkdirSync(join(folder, 'bin'))
  writeFileSync(join(folder, 'bin/zmqnet.js'), "import '../command.cjs'\n")
}
