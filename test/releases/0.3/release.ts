/** Release 0.3, and what it needs to run. */

import { createRequire } from 'node:module'
import type { ExecutionContext } from 'ava'
import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.3')
export const { withRelease } = RELEASE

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
