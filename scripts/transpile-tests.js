/**
 * Turns each file of test/ into one of dist/test/, without a check of its types.
 */

import { build } from 'esbuild'
import { ROOT } from './setup.js'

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
  onResolve({ filter: /./ }, ({ kind, path }) =>
    kind === 'entry-point' ? undefined : { path: path.replace(/\.ts$/, '.js'), external: true },
  )
}
