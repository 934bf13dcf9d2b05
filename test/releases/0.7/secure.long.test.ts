/** A secure mesh of release 0.7, whose frames are not sealed, is upgraded node by node under load. */

import test from 'ava'
import { zmqnet } from '../../cli/processes.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { NAMES, restartUnderCalls, startMesh } from '../shared/rolling-restart.ts'
import { RELEASE } from './release.ts'

test.serial(
  'J8: a rolling upgrade of a secure 0.7 mesh loses no call, with libzmq and direct sockets',
  RELEASE.withRelease,
  async (t, release) => {
    // In the second round, each node changes its kind of socket.
    const steps = [...NAMES, ...NAMES].map((_, step) => ({
      version: today,
      sockets: step % 2 === 0 ? 'direct' : 'libzmq',
    }))
    await restartUnderCalls(t, await startMesh(t, { version: release }), steps, [
      { role: 'node', version: release },
      { role: 'node', version: today },
      { role: 'node', version: today, sockets: 'direct' },
    ])
  },
)

test.serial(
  'zmqnet doctor notes each 0.7 member of a secure mesh as "unsealed"',
  RELEASE.withRelease,
  async (t, release) => {
    const { authority, nodes, start } = await startMesh(t, { version: release })
    await nodes[0].close()
    await (await start(0, { version: today })).ready(HANGS_MS)
    const { line } = authority.invite('ops', { client: true })
    const { out } = await zmqnet(t, ['doctor', '--json', '--invite', line, '--seed', authority.seeds[0]])
    const notes = JSON.parse(out).notes.map(({ cause, subject }) => `${cause} ${subject}`)
    t.deepEqual(notes.toSorted(), ['unsealed bravo', 'unsealed charlie'])
  },
)
