/** The embedded engine passes the tests of all engines. */

import { lmdbStore } from '../../../src/integrations/lmdb/engine.ts'
import { engineSuite } from '../../features/store/engine-suite.ts'
import { temporaryFolder } from '../../support/mesh.ts'

engineSuite('lmdb', (t) => {
  const dir = temporaryFolder(t)
  return () => lmdbStore(dir).connect('test')
})
