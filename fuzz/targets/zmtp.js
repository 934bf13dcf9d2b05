/** The bytes of a plain ZMTP connection: greeting, READY, commands and messages. */

import assert from 'node:assert'
import {
  encodeCommand,
  encodeHandshake,
  MORE,
  nullMechanism,
  pongFor,
  validateCommand,
} from '../../dist/src/transport/direct/zmtp.js'
import { FILLER, FILLER_BYTES, inflate } from '../input.js'
import { checkAgainstTwin, encodeFrame, plainFrames, readStream } from '../zmtp-stream.js'

/** A header of two bytes, the name, and a context of at most 16 bytes (RFC 37). */
const MAX_PONG_BYTES = 2 + 5 + 16

export const parser = ['transport/direct/zmtp-reader.ts', 'transport/direct/zmtp.ts']
export const maxBytes = 2048

export function seeds() {
  const ping = encodeCommand('PING', Buffer.from('\0\0context'))
  const largeFrame = encodeFrame(Buffer.alloc(FILLER_BYTES), 0)
  return [
    [encodeFrame('one', 0), ping, encodeFrame('head', MORE), encodeFrame(Buffer.alloc(300, 'body'), 0)],
    [encodeFrame('head', MORE), largeFrame.subarray(0, -FILLER_BYTES), FILLER],
  ].flatMap((frames) => ['DEALER', 'ROUTER'].map((type) => Buffer.concat([encodeHandshake(type), ...frames])))
}

export function fuzz(input) {
  const bytes = inflate(input)
  const items = readStream(() => nullMechanism(bytes.length % 2 === 0 ? 'ROUTER' : 'DEALER'), bytes)
  if (items[0]?.kind !== 'ready') return assert(items.every(({ fault }) => fault !== undefined))
  const [ready, ...frames] = plainFrames(bytes)
  assert.equal(ready.body.toString('latin1', 0, 6), '\x05READY')
  assert.match(ready.body.toString('latin1'), /socket-type\0\0\0.(DEALER|ROUTER|REQ|REP)/i)
  checkAgainstTwin(items, frames)
  for (const { kind, body } of items)
    if (kind === 'command' && validateCommand(body) === undefined)
      assert((pongFor(body) ?? []).length <= MAX_PONG_BYTES)
}
