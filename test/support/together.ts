/**
 * Runs several files of tests in one process. That saves the start of a process for each one, and V8 compiles
 * their code once.
 */

import { pathToFileURL } from 'node:url'
import { pathsUnder } from '../house/source-file.ts'

/** `list` has beginnings of paths below test/, with commas between them. scripts/test.js makes it. */
export async function importTogether(list = ''): Promise<void> {
  const isWanted = (path: string): boolean =>
    list.split(',').some((start) => path.startsWith(`dist/test/${start}`))
  const paths = pathsUnder('dist/test', '.test.js').filter(isWanted)
  // Ava wants all tests to be declared in one go. Modules that one module imports are, as long as none of
  // them has an `await` at its top.
  const imports = paths.map((path) => `import ${JSON.stringify(pathToFileURL(path).href)}`)
  await import(`data:text/javascript,${encodeURIComponent(imports.join('\n'))}`)
}
