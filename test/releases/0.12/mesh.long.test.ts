/** Nodes and clients of release 0.12 and of today in one mesh. */

import { testMesh } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

testMesh(RELEASE)
