/** Files that earlier commits have written. README.md names the writer of each. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export function readFixture(name: string): string {
  return readFileSync(join('test/stored-data/fixtures', name), 'utf8')
}

/** Returns the path of a copy that only its owner may read, as zmqnet demands of secrets. */
export function copyFixture(name: string, folder: string): string {
  const path = join(folder, name)
  writeFileSync(path, readFixture(name), { mode: 0o600 })
  return path
}
