/** A dialer and a listener with CURVE, joined without sockets, so that a test can change any frame or box. */

import assert from 'node:assert'
import { curveMechanisms, loadPrimitives } from '../../../src/transport/curve/curve.ts'
import { GREETING_BYTES, headerBytes, LONG, writeHeader } from '../../../src/transport/direct/zmtp.ts'
import { ZmtpReader } from '../../../src/transport/direct/zmtp-reader.ts'
import { memberKeys } from '../keys.ts'

export const LIMIT = 100_000
export const [FAST, SLOW] = [loadPrimitives(), loadPrimitives(() => ({}))]
export const KEYS = memberKeys()

export const bodyOf = (frame) => frame.subarray(frame[0] & LONG ? 9 : 2)

export function framed(body, flags) {
  const header = Buffer.alloc(headerBytes(body.length))
  writeHeader(header, 0, body.length, flags)
  return Buffer.concat([header, Buffer.from(body, 'latin1')])
}

class End {
  items = []

  constructor(mechanism) {
    this.reader = new ZmtpReader(mechanism, LIMIT, () => assert.fail('unchecked bytes get no place'))
  }

  /** Returns the replies. */
  read(bytes) {
    const from = this.items.length
    this.reader.push(Buffer.from(bytes))
    for (let item = this.reader.next(); item !== undefined; item = this.reader.next()) this.items.push(item)
    return Buffer.concat(this.items.slice(from).flatMap(({ reply }) => reply ?? []))
  }

  get cipher() {
    return this.items.find(({ kind }) => kind === 'ready')?.cipher
  }

  get fault() {
    return this.items.at(-1)?.fault?.text
  }

  get messages() {
    return this.items.filter(Array.isArray)
  }
}

/**
 * Runs a handshake. `frames` has functions that replace a command on its way, and also get the earlier ones.
 * `boxes` has functions that change the data of a box before it is sealed, by a word of its nonce.
 */
export function shakeHands({ frames = {}, boxes = {}, dialerKeys = KEYS, libraries = [FAST, FAST] } = {}) {
  const [ofDialer, ofListener] = libraries.map((crypto) =>
    curveMechanisms({
      ...crypto,
      seal(box, nonce, key) {
        for (const [word, change] of Object.entries(boxes)) if (nonce.includes(word)) change(box.subarray(16))
        crypto.seal(box, nonce, key)
      },
    }),
  )
  const dialer = new End(ofDialer(dialerKeys).dialer(KEYS.own.publicKey))
  const listener = new End(ofListener(KEYS).listener)
  const sent = {}
  const greeting = Buffer.from(listener.reader.mechanism.opening)
  listener.read(frames.greeting?.(Buffer.from(greeting)) ?? greeting)
  dialer.read(greeting)
  let bytes = dialer.reader.mechanism.opening.subarray(GREETING_BYTES)
  for (const [index, name] of ['HELLO', 'WELCOME', 'INITIATE', 'READY'].entries()) {
    if (bytes.length === 0) break
    sent[name] = bytes
    bytes = [listener, dialer][index % 2].read(frames[name]?.(Buffer.from(bytes), sent) ?? bytes)
  }
  return { dialer, listener, sent }
}
