/** A batch of gets reads no more from a database than its reply can carry. */

import test from 'ava'
import { readFitting } from '../../src/integrations/read-fitting.ts'

for (const [bytes, expected] of [
  [10, 100],
  [60_000, 8],
  [200_000, 4],
])
  test(`readFitting reads the first ${expected} of 100 values of ${bytes} bytes for a 512 KiB reply`, async (t) => {
    const keys = Array.from({ length: 100 }, (_, index) => `${index}`)
    const read = []
    const page = await readFitting(keys, 512 * 1024, async (some) => {
      read.push(...some)
      return { entries: some.map((key) => ({ key, value: Buffer.alloc(bytes) })), revision: 1, more: false }
    })
    t.deepEqual(read, keys.slice(0, expected))
    t.deepEqual([page.entries.map(({ key }) => key), page.more], [read, expected < 100])
  })
