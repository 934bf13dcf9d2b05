/** On Bun the process of LMDB does not start, and on Deno it spoils a new folder. So neither starts it. */

import test from 'ava'
import { planCluster } from '../../../src/cli/cluster/processes.ts'
import { LmdbChildProcess } from '../../../src/integrations/lmdb/child.ts'

test('LmdbChildProcess throws on Bun and Deno, because only Node.js can open the store', (t) => {
  for (const name of ['bun', 'deno']) {
    process.versions[name] = '1'
    const fault = t.throws(() => new LmdbChildProcess({ dir: 'shop' }, () => {}), { any: true })
    delete process.versions[name]
    t.regex(fault.message, /only Node.js can open shop; give this folder to a member/)
  }
})

test.serial('LmdbChildProcess and planCluster throw in a single executable application', async (t) => {
  const sea = process.getBuiltinModule('node:sea')
  const { isSea } = sea
  sea.isSea = () => true
  try {
    const start = () => new LmdbChildProcess({ dir: 'shop', history: { revisions: 1, bytes: 1 } }, () => {})
    t.regex(t.throws(start, { any: true }).message, /only Node.js can open shop/)
    await t.throwsAsync(planCluster('peers.json'), { message: /single executable cannot start nodes/ })
  } finally {
    sea.isSea = isSea
  }
})
