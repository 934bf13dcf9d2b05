/** How much a direct socket reads in one turn, which is all that a process with long turns gets. */

import { PassThrough } from 'node:stream'
import test from 'ava'
import { turnMeter } from '../../../src/event-loop/turn-meter.ts'
import { DirectConnection } from '../../../src/transport/direct/direct-connection.ts'
import { readingOf } from '../../../src/transport/direct/direct-reading.ts'
import { DirectIo } from '../../../src/transport/direct/pending-io.ts'

/** Reads an endless flood as libuv does in one turn. Returns the KiB that were read. */
function readOneTurn(turnMs) {
  const socket = new PassThrough()
  const reader = { mechanism: { name: 'NULL' }, unreadBytes: 0, gap() {}, next: () => [] }
  reader.push = ({ length }) => (reader.unreadBytes += length)
  const connection = new DirectConnection(socket, reader, new DirectIo(), { message() {} })
  const { buffer, callback } = readingOf(reader, () => connection).onread
  Object.defineProperty(turnMeter, 'steadyMs', { value: turnMs, configurable: true })
  try {
    for (let reads = 0; reads < 32 && !socket.isPaused(); reads += 1) callback(buffer().length, buffer())
  } finally {
    Reflect.deleteProperty(turnMeter, 'steadyMs')
    connection.close(0)
  }
  return reader.unreadBytes / 1024
}

test('a direct socket reads 64 KiB per event loop turn, and up to 4 MiB when turns are long', (t) => {
  t.deepEqual([0, 400].map(readOneTurn), [64, 4096])
})
