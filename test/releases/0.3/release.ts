/** Release 0.3, what it needs to run, and what it has written. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import type { ExecutionContext } from 'ava'
import { loadRelease } from '../../support/release.ts'

export const withRelease = loadRelease('7598848')

/** The MQTT endpoint of 0.3 needs aedes 1.2, whatever today's needs. Nothing else of 0.3 does. */
export function skipsWithoutAedes(t: ExecutionContext): boolean {
  try {
    createRequire(import.meta.url).resolve('aedes')
    return false
  } catch {
    t.log('skipped: the MQTT endpoint of 0.3 needs the package aedes')
    t.pass()
    return true
  }
}

/**
 * A text that 0.3 gave once, and that is committed, so that it need not run each time. To record it again,
 * delete its file. `record` must use only 0.3.
 */
export async function recorded(name: string, record: () => Promise<string>): Promise<string> {
  const path = resolve('test/releases/0.3/recorded', name)
  if (!existsSync(path)) writeFileSync(path, await record())
  return readFileSync(path, 'utf8')
}
