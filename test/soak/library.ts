/** Finds the library that `--release` names. */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { libraryOf } from '../support/release-build.ts'

/** `release` is a name of test/releases/commits.ts, or the folder of a built checkout or a package. */
export function findLibrary(release: string | undefined): string | undefined {
  if (release === undefined) return undefined
  const built = resolve(release, 'dist/library/index.js')
  const library = existsSync(built) ? built : libraryOf(release)
  if (library === undefined) throw new Error(`This clone lacks the commit of ${release}`)
  return library
}
