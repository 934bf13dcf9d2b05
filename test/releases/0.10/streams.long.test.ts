/** In 0.10, one stall of the reader gave its streams a read-ahead that let their handlers end. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { peersOf } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { RELEASE } from './release.ts'

const ROWS = 1000

async function merge(readers, workers) {
  const peers = await peersOf(['reader', 'worker'])
  await using worker = await workers.library.createNode({ name: 'worker', peers })
  await using reader = await readers.library.createNode({ name: 'reader', peers })
  async function* rows() {
    for (let row = 0; row < ROWS; row += 1) yield Buffer.alloc(1024)
  }
  worker.handle('rows', rows, { concurrency: 2 })
  worker.handle('ping', () => true)
  await reader.call('ping', 0, { wait: 30_000 })
  // A stall is noticed only after a send that began in the program's own turn.
  await nextTurn()
  const ping = reader.call('ping', 0, { to: 'worker' })
  for (const endsAt = performance.now() + 200; performance.now() < endsAt; );
  const streams = [0, 1, 2].map(() => reader.stream('rows'))
  let count = 0
  while (!(await Promise.all(streams.map((stream) => stream.next())))[0].done) count += 1
  await ping
  return count
}

test(
  'after one event loop stall, a reader can merge more streams than the worker has slots, as in 0.10',
  RELEASE.withRelease,
  async (t, old) => {
    for (const reader of [old, today])
      for (const worker of [old, today]) t.is(await merge(reader, worker), ROWS)
  },
)
