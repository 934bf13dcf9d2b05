/** What a listener sends to a CURVE dialer: WELCOME, READY or ERROR, and messages. Offsets as in RFC 26. */

import assert from 'node:assert'
import { encodeCommand, encodeGreeting } from '../../dist/src/transport/direct/zmtp.js'
import { checkMessages, isZero, newDialer, PARSER, recordConnections } from '../curve-ends.js'
import { plainFrames, readStream } from '../zmtp-stream.js'

export const parser = PARSER
export const maxBytes = 2048

export function seeds() {
  const refusal = Buffer.concat([encodeGreeting('CURVE'), encodeCommand('ERROR', Buffer.from('\x03400'))])
  return [refusal, ...recordConnections().map(({ listener }) => listener)]
}

export function fuzz(bytes) {
  // The first item is the dialer's own HELLO.
  const items = readStream(newDialer, bytes).slice(1)
  if (items[0]?.kind !== 'step') return assert(items.every(({ fault }) => fault !== undefined))
  const [welcome, ready, ...messages] = plainFrames(bytes)
  checkWelcome(welcome.body)
  assert(items[0].reply.includes(welcome.body.subarray(72)), 'INITIATE returns the cookie')
  if (items[1]?.kind !== 'ready') return assert(items.slice(1).every(({ fault }) => fault !== undefined))
  checkReady(ready.body)
  checkMessages(items, messages, ready.body.subarray(6))
}

function checkWelcome(welcome) {
  assert.equal(welcome.length, 168)
  assert.equal(welcome.toString('latin1', 0, 8), '\x07WELCOME')
  assert(isZero(welcome.subarray(24, 40)), 'the tag')
  assert(!isZero(welcome.subarray(40, 72)), 'the transient key')
}

function checkReady(ready) {
  assert.equal(ready.toString('latin1', 0, 6), '\x05READY')
  assert(isZero(ready.subarray(14, 30)), 'the tag')
  assert.match(ready.toString('latin1', 30), /socket-type\0\0\0.(ROUTER|DEALER|REP)/i)
}
