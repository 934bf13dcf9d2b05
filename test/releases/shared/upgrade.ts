/** A mesh of a release is upgraded and rolled back node by node, under calls from both releases. */

import test from 'ava'
import { today } from '../../support/release.ts'
import type { Release } from './release.ts'
import { NAMES, restartUnderCalls, startMesh } from './rolling-restart.ts'

const SOCKETS = ['libzmq', 'direct'] as const

export function testUpgrade({ name, withRelease }: Release): void {
  for (const mode of ['secure', 'plain'])
    for (const sockets of SOCKETS)
      test.serial(
        `a rolling upgrade from ${name} and back runs each call once (${mode} mesh, ${sockets} sockets)`,
        withRelease,
        async (t, release) => {
          const mesh = await startMesh(t, { version: release, sockets }, { isSecure: mode === 'secure' })
          const steps = [today, release].flatMap((version) => NAMES.map(() => ({ version, sockets })))
          const builds = [release, today].flatMap((version) =>
            SOCKETS.map((sockets) => ({ version, sockets })),
          )
          const callers = builds.flatMap((build) => ['node', 'client'].map((role) => ({ ...build, role })))
          await restartUnderCalls(t, mesh, steps, callers)
        },
      )
}
