/** Nodes and clients of release 0.4 and of today in one mesh, with each pair of the kinds of sockets. */

import { testMesh } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

for (const near of ['libzmq', 'direct'] as const)
  for (const far of ['libzmq', 'direct'] as const) testMesh(RELEASE, { sockets: [near, far] })
