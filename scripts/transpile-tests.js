/**
 * Turns each file of test/ into one of dist/test/, without a check of its types.
 */

import { join, relative, sep } from 'node:path'
import { build } from 'esbuild'
import { ROOT } from './setup.js'

const AVA_STAND_IN = join(ROOT, 'test', 'support', 'shared-process.ts')

await build({
  absWorkingDir: ROOT,
  entryPoints: ['test/**/*.ts'],
  outbase: 'test',
  outdir: 'dist/test',
  platform: 'node',
  format: 'esm',
  // This version does not know `await using`.
  target: 'node20.19',
  sourcemap: true,
  sourcesContent: false,
  // Nothing is bundled, but only in this mode can a plugin change the paths of imports.
  bundle: true,
  treeShaking: false,
  plugins: [{ name: 'imports', setup: importCompiled }],
}).catch((error) => {
  // esbuild has printed the faults of the sources.
  if (error.errors === undefined) throw error
  process.exitCode = 1
})

function importCompiled({ onResolve }) {
  onResolve({ filter: /./ }, ({ kind, path, importer, resolveDir }) => {
    if (kind === 'entry-point') return undefined
    const isRedirected = path === 'ava' && importer !== AVA_STAND_IN
    const source = isRedirected ? `./${relative(resolveDir, AVA_STAND_IN).replaceAll(sep, '/')}` : path
    return { path: source.replace(/\.ts$/, '.js'), external: true }
  })
}
