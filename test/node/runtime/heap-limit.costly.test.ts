/** The heap limit from which a member derives how many subscriptions its clients may have. */

import test from 'ava'
import { runOk } from '../../support/child.ts'

const WORLD = new URL('../../../src/node/runtime/real-world.js', import.meta.url).href

/** Returns the limit in MiB of a process that starts with the options `first`, and then sets `later`. */
async function limitOf(first, later = first) {
  const script = `process.env.NODE_OPTIONS = '${later}'
    import('${WORLD}').then(async ({ realWorld }) =>
      console.log((await realWorld({ sockets: 'direct' })).heapBytes() / 2 ** 20))`
  return Number((await runOk(process.execPath, ['-e', script], { env: { NODE_OPTIONS: first } })).out)
}

test("heapBytes() returns the old generation's limit, as set by --max-old-space-size", async (t) => {
  t.is(await limitOf('--max-old-space-size=64'), 64)
  t.is(await limitOf('--max_old_space_size=64 --max-semi-space-size=100'), 64)
})

test('NODE_OPTIONS that a program sets for its children do not lower its own heap limit', async (t) => {
  t.true((await limitOf('--max-old-space-size=512', '--max-old-space-size=16')) >= 512)
})
