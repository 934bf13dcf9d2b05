/** The release whose programs and meshes must keep working, and how a test gets it. */

import test from 'ava'
import { loadRelease, today } from '../support/release.ts'
import { LAST_RELEASE } from './commits.ts'

export const withRelease = loadRelease(LAST_RELEASE)

/** Runs a test in both directions. `sockets` are those of the first and the second version in its title. */
export function bothWays(title: string, check, sockets?): void {
  const kinds = sockets ? ` (sockets: ${sockets.join(' with ')})` : ''
  test.serial(`${title} (current with ${LAST_RELEASE})${kinds}`, withRelease, (t, release) =>
    check(t, { versions: [today, release], sockets }),
  )
  test.serial(`${title} (${LAST_RELEASE} with current)${kinds}`, withRelease, (t, release) =>
    check(t, { versions: [release, today], sockets }),
  )
}
