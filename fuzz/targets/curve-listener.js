/** What a dialer sends to a CURVE listener: HELLO, INITIATE and messages. The offsets are those of RFC 26. */

import assert from 'node:assert'
import {
  checkMessages,
  GATE,
  isZero,
  LISTENER,
  newListener,
  PARSER,
  RANDOM_BYTE,
  recordConnections,
} from '../curve-ends.js'
import { plainFrames, readStream } from '../zmtp-stream.js'

export const parser = PARSER
export const maxBytes = 2048

export function seeds() {
  return recordConnections().map(({ dialer }) => dialer)
}

export function fuzz(bytes) {
  const items = readStream(newListener, bytes)
  if (items[0]?.kind !== 'step') return assert(items.every(({ fault }) => fault !== undefined))
  const [hello, initiate, ...messages] = plainFrames(bytes)
  checkHello(hello.body)
  assert(items[0].reply.length < hello.body.length, 'a WELCOME amplifies nothing')
  if (items[1]?.kind !== 'ready') return assert(items.slice(1).every(({ fault }) => fault !== undefined))
  checkInitiate(initiate.body, hello.body)
  checkMessages(items, messages, initiate.body.subarray(105))
}

function checkHello(hello) {
  assert.equal(hello.length, 200)
  assert.equal(hello.toString('latin1', 0, 8), '\x05HELLO\x01\0')
  assert(isZero(hello.subarray(8, 80)), 'the padding')
  assert(!isZero(hello.subarray(80, 112)), 'the transient key')
  assert(isZero(hello.subarray(120)), 'the tag and the signature')
}

function checkInitiate(initiate, hello) {
  assert.equal(initiate.toString('latin1', 0, 9), '\x08INITIATE')
  assert(initiate.subarray(9, 105).equals(Buffer.alloc(96, RANDOM_BYTE)), 'the cookie')
  assert.equal(initiate.readBigUInt64BE(105), hello.readBigUInt64BE(112) + 1n)
  assert(isZero(initiate.subarray(113, 129)) && isZero(initiate.subarray(177, 193)), 'the tags')
  assert(initiate.subarray(129, 161).equals(GATE.publicKey), 'the key of the dialer')
  assert(initiate.subarray(193, 225).equals(hello.subarray(80, 112)), 'the vouch for this connection')
  assert(initiate.subarray(225, 257).equals(LISTENER.publicKey), 'the vouch for this listener')
  assert.match(initiate.toString('latin1', 257), /socket-type\0\0\0.(DEALER|ROUTER|REQ)/i)
}
