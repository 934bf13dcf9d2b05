/** An accepted socket reads into our buffers, or with `data` where Node.js does not allow that. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import test from 'ava'
import { adopt } from '../../../src/transport/direct/adopt.ts'
import { readingOf } from '../../../src/transport/direct/direct-reading.ts'
import {
  encodeHandshake,
  headerBytes,
  MORE,
  nullMechanism,
  writeHeader,
} from '../../../src/transport/direct/zmtp.ts'
import { ZmtpReader } from '../../../src/transport/direct/zmtp-reader.ts'

const BODY = Buffer.alloc(700_001, 'a body')

function framed(frame: Buffer, flags: number): Buffer {
  const header = Buffer.alloc(headerBytes(frame.length))
  writeHeader(header, 0, frame.length, flags)
  return Buffer.concat([header, frame])
}

for (const hasInternals of [true, false]) {
  test(`adopt() reads a large frame into its preallocated buffer, ${hasInternals ? 'with' : 'without'} onread support`, async (t) => {
    const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
    t.teardown(() => server.close())
    await once(server, 'listening')
    const dialed = connect(server.address().port, '127.0.0.1')
    dialed.write(
      Buffer.concat([encodeHandshake('DEALER'), framed(Buffer.from('head'), MORE), framed(BODY, 0)]),
    )
    const [accepted] = await once(server, 'connection')
    if (!hasInternals) Object.defineProperty(accepted._handle, 'useUserBuffer', { value: undefined })

    const place = Buffer.alloc(BODY.length)
    const reader = new ZmtpReader(nullMechanism('ROUTER'), BODY.length, () => place)
    const items = []
    const deliver = (): void => {
      for (let item = reader.next(); item !== undefined; item = reader.next()) items.push(item)
    }
    const socket = adopt(
      accepted,
      readingOf(reader, () => ({ isReading: true, deliver })),
    )
    t.is(socket !== accepted, hasInternals)
    socket.write('answer')
    t.is(String(await once(dialed, 'data')), 'answer')
    dialed.end()
    await once(socket, 'close')
    t.true(items[1][1] === place && place.equals(BODY))
    // The server counts no connection any more, so it can close.
    await once(server.close(), 'close')
  })
}
