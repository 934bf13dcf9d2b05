/** Runs programs for jobs and the store with today's package alone, and with a release in each role. */

import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from './data.ts'
import { bothWays } from './mesh.ts'
import type { Release } from './release.ts'

export const WAIT = { deadline: HANGS_MS }
const POLL_MS = 20

/** Asks the mesh until it gives true. */
export async function eventually(ask) {
  for (const giveUpAt = performance.now() + HANGS_MS; !(await ask()); await pause(POLL_MS))
    if (performance.now() > giveUpAt) throw new Error(`Not so in time: ${ask}`)
}

/** The hub serves the store, and is the node of the client. */
export async function meshOf(t, versionOf) {
  const hub = await start(t, versionOf('hub'), { name: 'hub', store: { dir: temporaryFolder(t) } })
  const seeds = [hub.address]
  const join = async (name, options = {}) => {
    const node = await start(t, versionOf(name), { name, seeds, ...options })
    await node.ready(HANGS_MS)
    await node.store.get('opened', WAIT)
    return node
  }
  const [worker, producer] = [await join('worker'), await join('producer')]
  const runner = await join('runner', { jobs: true })
  const client = await versionOf('client').library.connect('hub', { seeds, timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return { worker, producer, runner, client, join, versionOf }
}

/** Each program runs at a member and at a client, and gets a name of its own for its verb or key. */
export function testRoles(release: Release, subject: string, programs): void {
  const run = async (t, versionOf) => {
    const mesh = await meshOf(t, versionOf)
    const runs = programs.flatMap((program) =>
      ['producer', 'client'].map((user) => program(t, mesh, mesh[user], `${program.name}.${user}`)),
    )
    await Promise.all(runs)
  }
  test.serial(`code written for ${release.name} that uses ${subject} runs on the current version`, (t) =>
    run(t, () => today),
  )
  // The runner and the hub have one version, and the producer, the worker and the client have the other.
  bothWays(release)(`${subject} work in a mixed-version mesh`, (t, { versions }) =>
    run(t, (name) => versions[Number(name === 'runner' || name === 'hub')]),
  )
}
