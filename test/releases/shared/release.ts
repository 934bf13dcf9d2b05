/**
 * An earlier release and what it has written. The files beside this one have the tests that each release from
 * 0.3 on must pass; the folder of a release declares them, and adds what holds only for it.
 */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { loadRelease } from '../../support/release.ts'

export type Release = ReturnType<typeof releaseAt>

/** `name` is also its folder in test/releases. */
export function releaseAt(name: string) {
  /**
   * A text that the release gave once, and that is committed, so that it need not run each time. To record it
   * again, delete its file. `record` must use only the release.
   */
  async function recorded(file: string, record: () => Promise<string>): Promise<string> {
    const path = resolve('test/releases', name, 'recorded', file)
    if (!existsSync(path)) writeFileSync(path, await record())
    return readFileSync(path, 'utf8')
  }
  return { name, withRelease: loadRelease(name), recorded }
}
