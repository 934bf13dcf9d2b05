/** The shortest proof of jobs with real processes. */

import test from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { proveReal } from './real.ts'

test('jobs on LMDB run once through a rolling restart and a SIGKILL of the runner', async (t) => {
  const { findings, counts } = await proveReal('lmdb', { jobs: 200, longMs: 0 }, temporaryFolder(t))
  t.deepEqual(findings, [])
  t.is(counts['right results'], 201)
})
