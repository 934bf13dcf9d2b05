/**
 * The two ends of a CURVE connection, with transparent boxes: the data is not encrypted, and only a tag of
 * zeros is authentic. A fuzzer cannot forge a real tag, so it would never reach the fields inside a box.
 * This gives it the power of a peer that holds all keys.
 */

import assert from 'node:assert'
import { dial, listen } from '../dist/src/transport/curve/handshake.js'
import { KEY_BYTES, TAG_BYTES } from '../dist/src/transport/curve/primitives.js'
import { COMMAND, encodeGreeting } from '../dist/src/transport/direct/zmtp.js'
import { ZmtpReader } from '../dist/src/transport/direct/zmtp-reader.js'
import { checkAgainstTwin } from './zmtp-stream.js'

const pairOf = (letter) => ({ publicKey: Buffer.alloc(KEY_BYTES, letter) })

export const [GATE, LISTENER, TRANSIENT] = ['g', 'l', 't'].map(pairOf)
export const RANDOM_BYTE = 0x72
export const isZero = (bytes) => !bytes.some(Boolean)

const crypto = {
  randomBytes: (size) => Buffer.alloc(size, RANDOM_BYTE),
  newPair: () => TRANSIENT,
  // Zero stands for the keys of low order.
  boxKey: (publicKey) => (isZero(publicKey) ? undefined : publicKey),
  seal: (box) => box.fill(0, 0, TAG_BYTES),
  open: (box) => isZero(box.subarray(0, TAG_BYTES)),
}

export const PARSER = [
  'transport/curve/handshake.ts',
  'transport/curve/cipher.ts',
  'transport/direct/zmtp-reader.ts',
]

export function newDialer() {
  return { name: 'CURVE', begin: () => dial({ crypto, own: GATE, peerKey: LISTENER.publicKey }) }
}

export function newListener() {
  return { name: 'CURVE', begin: () => listen({ crypto, own: LISTENER, peerKey: GATE.publicKey }) }
}

/** Returns what each end sends in a handshake, followed by a message: the arguments of `encrypt`. */
function recordConnection(message) {
  const ends = [newDialer(), newListener()].map((mechanism) => ({
    reader: new ZmtpReader(mechanism, 1000),
    sent: [encodeGreeting('CURVE')],
  }))
  for (const { reader } of ends) reader.push(Buffer.from(ends[0].sent[0]))
  for (let turn = 0; turn < 6; turn += 1) {
    const [end, other] = [ends[turn % 2], ends[1 - (turn % 2)]]
    for (let item = end.reader.next(); item !== undefined; item = end.reader.next()) {
      end.cipher ??= item.cipher
      if (item.reply === undefined) continue
      end.sent.push(item.reply)
      other.reader.push(item.reply)
    }
  }
  const [dialer, listener] = ends.map(({ sent, cipher }) =>
    Buffer.concat([...sent, cipher.encrypt(...message)]),
  )
  return { dialer, listener }
}

/** Connections with one kind of message each. */
export function recordConnections() {
  const [one, ping] = ['one', '\x04PING\0\0context'].map((text) => Buffer.from(text))
  return [[[one]], [[one, one]], [[ping], true], [[Buffer.alloc(300, 'body')]]].map(recordConnection)
}

/** Checks the items after a handshake against the MESSAGE commands of RFC 26 that follow `nonce`. */
export function checkMessages(items, frames, nonce) {
  const refused = frames.findIndex(
    ({ body }, index) =>
      body.length < 33 ||
      body.toString('latin1', 0, 8) !== '\x07MESSAGE' ||
      body.readBigUInt64BE(8) !== nonce.readBigUInt64BE() + BigInt(index + 1) ||
      !isZero(body.subarray(16, 32)) ||
      body[32] > 2,
  )
  if (refused >= 0) assert(items.at(-1).fault, 'an invalid MESSAGE ends the connection')
  const opened = frames
    .slice(0, refused < 0 ? undefined : refused)
    .map(({ body }) => ({ flags: body[32] === 2 ? COMMAND : body[32], body: body.subarray(33) }))
  checkAgainstTwin(items, opened)
}
