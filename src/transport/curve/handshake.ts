/**
 * The CURVE handshake (ZeroMQ RFC 26) as a state machine without I/O. Each function is a state: it takes one
 * command, and returns the reply and the next state. So only the session key outlives the handshake.
 * README.md lists the checks by number. A failed check throws, which ZmtpReader turns into a fault.
 */

import { timingSafeEqual } from 'node:crypto'
import {
  encodeCommand,
  isCommand,
  metadataOf,
  NOT_ADMITTED,
  type Step,
  validateMetadata,
} from '../direct/zmtp.ts'
import { CurveCipher, readCount } from './cipher.ts'
import { KEY_BYTES, type Pair, type Primitives, TAG_BYTES } from './primitives.ts'

/** The fields of each command after its name, and of each box, with their sizes. */
const HELLO = { version: 2, padding: 72, transientKey: KEY_BYTES, nonce: 8, box: 80 }
const WELCOME = { nonce: 16, box: 144 }
const IN_WELCOME = { transientKey: KEY_BYTES, cookie: 96 }
const INITIATE = { cookie: 96, nonce: 8, box: { least: 144 } }
const IN_INITIATE = { dialerKey: KEY_BYTES, nonce: 16, box: 80, metadata: { least: 0 } }
const IN_VOUCH = { transientKey: KEY_BYTES, listenerKey: KEY_BYTES }
const READY = { nonce: 8, box: { least: TAG_BYTES } }
const ERROR = { size: 1, reason: { least: 0 } }

const VERSION = Buffer.of(1, 0)
const NONCE_PREFIXES = {
  HELLO: 'CurveZMQHELLO---',
  WELCOME: 'WELCOME-',
  INITIATE: 'CurveZMQINITIATE',
  vouch: 'VOUCH---',
  READY: 'CurveZMQREADY---',
}
/** The short nonces that we send. Messages continue the count. The other boxes have random long nonces. */
const COUNTS = { HELLO: 1, INITIATE: 2, READY: 1, WELCOME: undefined, vouch: undefined }

type BoxName = keyof typeof NONCE_PREFIXES
type Layout = Readonly<Record<string, number | { readonly least: number }>>

/** The long-term keys of one end. `peerKey` is the dialed key, or for a listener the only one it admits. */
export interface End {
  readonly crypto: Primitives
  readonly own: Pair
  readonly peerKey: Buffer
}

/** What a listener remembers between HELLO and INITIATE. */
interface Welcomed {
  readonly transient: Pair
  readonly transientKey: Buffer
  readonly cookie: Buffer
  readonly helloCount: number
}

export function dial(end: End): Step & { readonly reply: Buffer } {
  const transient = end.crypto.newPair() // D1
  const helloKey = boxKey(end, end.peerKey, transient)
  const box = seal(end, 'HELLO', helloKey, [Buffer.alloc(HELLO.box - TAG_BYTES)])
  const reply = encodeCommand('HELLO', VERSION, Buffer.alloc(HELLO.padding), transient.publicKey, box)
  return {
    kind: 'step',
    reply,
    next: (command) => onError(command) ?? onWelcome(end, transient, helloKey, command),
  }
}

function onWelcome(end: End, transient: Pair, helloKey: Buffer, command: Buffer): Step {
  const welcome = parse('WELCOME', command, WELCOME) // D2
  const { transientKey, cookie } = split(open(end, 'WELCOME', helloKey, welcome), IN_WELCOME) // D3
  const key = boxKey(end, transientKey, transient)
  const vouch = seal(end, 'vouch', boxKey(end, transientKey, end.own), [transient.publicKey, end.peerKey])
  const box = seal(end, 'INITIATE', key, [end.own.publicKey, vouch, metadataOf('DEALER')])
  const reply = encodeCommand('INITIATE', cookie, box) // D4
  return { kind: 'step', reply, next: (answer) => onError(answer) ?? onReady(end, key, answer) }
}

function onReady(end: End, key: Buffer, command: Buffer): Step {
  const ready = parse('READY', command, READY)
  const fault = validateMetadata(open(end, 'READY', key, ready), 'DEALER') // D5, A4
  if (fault !== undefined) return { kind: 'fault', fault }
  const session = { isDialer: true, key, sent: COUNTS.INITIATE, received: readCount(ready.nonce) }
  return { kind: 'ready', cipher: new CurveCipher(end.crypto, session) }
}

/** D6. Anybody on the path can send an ERROR, so its reason is never shown. */
function onError(command: Buffer): Step | undefined {
  if (!isCommand(command, 'ERROR')) return undefined
  const { size, reason } = parse('ERROR', command, ERROR)
  check(size[0] === reason.length, 'its ERROR has the wrong size')
  check(/^[345]00$/.test(reason.toString('latin1')), 'it refused the connection')
  return { kind: 'fault', fault: NOT_ADMITTED }
}

export function listen(end: End): Step {
  return { kind: 'step', next: (command) => onHello(end, command) }
}

function onHello(end: End, command: Buffer): Step {
  const hello = parse('HELLO', command, HELLO)
  check(hello.version.equals(VERSION), 'its HELLO has another version') // L1
  check(!hello.padding.some(Boolean), 'the padding of its HELLO is not zero') // L1
  const { transientKey } = hello
  const helloKey = boxKey(end, transientKey, end.own)
  check(!open(end, 'HELLO', helloKey, hello).some(Boolean), 'the signature of its HELLO is not zero') // L2
  // The connection holds our state anyway, so the cookie need not: it is random, and only compared.
  const [transient, cookie] = [end.crypto.newPair(), end.crypto.randomBytes(IN_WELCOME.cookie)]
  const reply = encodeCommand('WELCOME', seal(end, 'WELCOME', helloKey, [transient.publicKey, cookie])) // L3
  const welcomed = { transient, transientKey, cookie, helloCount: readCount(hello.nonce) }
  return { kind: 'step', reply, next: (answer) => onInitiate(end, welcomed, answer) }
}

function onInitiate(end: End, welcomed: Welcomed, command: Buffer): Step {
  const { transient, transientKey, cookie, helloCount } = welcomed
  const initiate = parse('INITIATE', command, INITIATE)
  check(timingSafeEqual(initiate.cookie, cookie), 'its INITIATE has another cookie') // L4
  const received = readCount(initiate.nonce)
  check(received === helloCount + 1, 'its INITIATE is out of sequence') // A5
  const key = boxKey(end, transientKey, transient)
  const { dialerKey, metadata, ...boxed } = split(open(end, 'INITIATE', key, initiate), IN_INITIATE) // L5
  const vouch = split(open(end, 'vouch', boxKey(end, dialerKey, transient), boxed), IN_VOUCH) // L6
  check(vouch.transientKey.equals(transientKey), 'its vouch is for another connection') // L7
  check(vouch.listenerKey.equals(end.own.publicKey), 'its vouch is for another listener') // L7
  if (!timingSafeEqual(dialerKey, end.peerKey))
    return { kind: 'fault', fault: NOT_ADMITTED, reply: encodeCommand('ERROR', Buffer.from('\x03400')) } // L8
  const fault = validateMetadata(metadata, 'ROUTER') // A4
  if (fault !== undefined) return { kind: 'fault', fault }
  const reply = encodeCommand('READY', seal(end, 'READY', key, [metadataOf('ROUTER')])) // L9
  const session = { isDialer: false, key, sent: COUNTS.READY, received }
  return { kind: 'ready', reply, cipher: new CurveCipher(end.crypto, session) }
}

function check(isTrue: boolean, fault: string): asserts isTrue {
  if (!isTrue) throw new Error(fault)
}

function parse<Fields extends Layout>(
  name: string,
  command: Buffer,
  layout: Fields,
): Record<keyof Fields, Buffer> {
  check(isCommand(command, name), `it sent another command than ${name}`)
  return split(command.subarray(1 + name.length), layout, name)
}

function split<Fields extends Layout>(
  bytes: Buffer,
  layout: Fields,
  name = 'box',
): Record<keyof Fields, Buffer> {
  let end = 0
  const fields = Object.entries(layout).map(([field, size]) => {
    const start = end
    end = typeof size === 'number' ? start + size : Math.max(start + size.least, bytes.length)
    return [field, bytes.subarray(start, end)]
  })
  check(end === bytes.length, `its ${name} has the wrong size`)
  return Object.fromEntries(fields)
}

function boxKey({ crypto }: End, publicKey: Buffer, own: Pair): Buffer {
  const key = crypto.boxKey(publicKey, own)
  check(key !== undefined, 'its key has a low order') // A3
  return key
}

/** Returns the nonce, followed by the box. */
function seal({ crypto }: End, name: BoxName, key: Buffer, data: readonly Buffer[]): Buffer {
  const count = COUNTS[name]
  const nonce = count === undefined ? crypto.randomBytes(16) : Buffer.of(0, 0, 0, 0, 0, 0, 0, count)
  const bytes = Buffer.concat([nonce, Buffer.alloc(TAG_BYTES), ...data])
  crypto.seal(bytes.subarray(nonce.length), Buffer.concat([Buffer.from(NONCE_PREFIXES[name]), nonce]), key)
  return bytes
}

function open({ crypto }: End, name: BoxName, key: Buffer, boxed: Record<'nonce' | 'box', Buffer>): Buffer {
  const nonce = Buffer.concat([Buffer.from(NONCE_PREFIXES[name]), boxed.nonce])
  check(crypto.open(boxed.box, nonce, key), `its ${name} is not authentic`)
  return boxed.box.subarray(TAG_BYTES)
}
