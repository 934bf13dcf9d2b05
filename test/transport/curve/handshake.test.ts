/** Each check of the CURVE handshake, with an input that only this check refuses. */

import test from 'ava'
import fc from 'fast-check'
import { curveMechanisms } from '../../../src/transport/curve/curve.ts'
import { COMMAND, MORE, metadataOf, validateMetadata } from '../../../src/transport/direct/zmtp.ts'
import { strangerKeys } from '../keys.ts'
import { bodyOf, FAST, framed, KEYS, shakeHands } from './wire.ts'

const NAMES = ['HELLO', 'WELCOME', 'INITIATE', 'READY']
const receiverOf = (name) => (['WELCOME', 'READY'].includes(name) ? 'dialer' : 'listener')

const flip = (at) => (bytes) => bytes.fill(bytes[at] ^ 1, at, at + 1)
const zeroKey = (at) => (bytes) => bytes.fill(0, at, at + 32)
const text = (at, value) => (bytes) => bytes.fill(value, at, at + value.length)
const cutTo = (size) => (bytes) => Buffer.concat([bytes], size)
const inFrame = (name, change) => [name, { frames: { [name]: change } }]
const inCommand = (name, change) => inFrame(name, (frame) => framed(change(bodyOf(frame)), COMMAND))
const inBox = (name, change) => [name, { boxes: { [name]: change } }]

const CASES = [
  ...[0, 9].map((at) => ['A1', /not a ZeroMQ peer/, inFrame('greeting', flip(at))]),
  ['A1', /before 3\.0/, inFrame('greeting', flip(10))],
  ...['NULL\0', 'PLAIN', 'CURVE2'].map((name) => [
    'A1',
    /another mechanism/,
    inFrame('greeting', text(12, name)),
  ]),
  ...NAMES.flatMap((name) => [
    ['A2', /message before READY/, inFrame(name, (frame) => framed(bodyOf(frame), 0))],
    ['A2', /wrong flags/, inFrame(name, (frame) => framed(bodyOf(frame), COMMAND | MORE))],
    ['A2', /wrong flags/, inFrame(name, (frame) => framed(bodyOf(frame), COMMAND | 8))],
    ['A2', /above the limit/, inFrame(name, () => framed(Buffer.alloc(8193), COMMAND).subarray(0, 9))],
    ['A2', /another command/, inCommand(name, flip(1))],
  ]),
  ['A3', /low order/, inCommand('HELLO', zeroKey(80))],
  ['A3', /low order/, inBox('WELCOME', zeroKey(0))],
  ['A3', /low order/, inBox('INITIATE', zeroKey(0))],
  ...Object.entries({ INITIATE: 128, READY: 0 }).flatMap(([name, at]) => [
    ['A4', /inside a property/, inBox(name, flip(at + 15))],
    ['A4', /cannot talk/, inBox(name, flip(at + 1))],
    ['A4', /cannot talk/, inBox(name, text(at + 16, 'STREAM'))],
  ]),
  ['A5', /out of sequence/, inCommand('INITIATE', flip(112))],
  ...[199, 201].map((size) => ['L1', /wrong size/, inCommand('HELLO', cutTo(size))]),
  ...[6, 7].map((at) => ['L1', /another version/, inCommand('HELLO', flip(at))]),
  ...[8, 79].map((at) => ['L1', /padding/, inCommand('HELLO', flip(at))]),
  ['L2', /HELLO is not authentic/, inCommand('HELLO', flip(120))],
  ['L2', /signature/, inBox('HELLO', flip(63))],
  ['L4', /INITIATE has the wrong size/, inCommand('INITIATE', cutTo(256))],
  ['L4', /another cookie/, inCommand('INITIATE', flip(104))],
  ['L5', /INITIATE is not authentic/, inCommand('INITIATE', flip(113))],
  ['L6', /vouch is not authentic/, inBox('INITIATE', flip(48))],
  ['L7', /another connection/, inBox('VOUCH', flip(0))],
  ['L7', /another listener/, inBox('VOUCH', flip(32))],
  ['D2', /another command than WELCOME/, inFrame('WELCOME', () => shakeHands().sent.READY)],
  ...[167, 169].map((size) => ['D3', /wrong size/, inCommand('WELCOME', cutTo(size))]),
  ['D3', /WELCOME is not authentic/, inCommand('WELCOME', flip(24))],
  ['D3', /another command than READY/, inFrame('READY', (_, sent) => sent.WELCOME)],
  ['D5', /wrong size/, inCommand('READY', cutTo(29))],
  ['D5', /READY is not authentic/, inCommand('READY', flip(14))],
  ...['WELCOME', 'READY'].flatMap((name) => [
    ...['', '\x04400'].map((rest) => ['D6', /wrong size/, inCommand(name, () => `\x05ERROR${rest}`)]),
    ['D6', /^it refused the connection$/, inCommand(name, () => '\x05ERROR\x03200')],
    ...[300, 400, 500].map((code) => ['D6', /not admitted/, inCommand(name, () => `\x05ERROR\x03${code}`)]),
  ]),
]

for (const check of new Set(CASES.map(([check]) => check)))
  test(`a handshake command that fails CURVE check ${check} ends the handshake without a reply`, (t) => {
    for (const [, fault, [name, changes]] of CASES.filter(([each]) => each === check)) {
      const end = shakeHands(changes)[receiverOf(name)]
      t.regex(end.fault ?? 'accepted', fault, name)
      t.deepEqual([end.cipher, end.items.at(-1).reply], [undefined, undefined])
    }
  })

test('CURVE check A4 refuses metadata with an empty property name or a second Socket-Type, and ignores Identity', (t) => {
  const faultOf = (first) => validateMetadata(Buffer.from(first + metadataOf('DEALER')), 'ROUTER')?.text
  t.regex(faultOf('\0\0\0\0\0'), /without a name/)
  t.regex(faultOf(metadataOf('PUB')), /cannot talk/)
  t.is(faultOf('\x08Identity\0\0\0\x01x'), undefined)
})

test('CURVE check L8 answers an unauthorized peer with ERROR, and the public gate key is not enough to get in', (t) => {
  const dialerKeys = strangerKeys()
  const { dialer, listener, sent } = shakeHands({ dialerKeys })
  t.is(String(bodyOf(sent.READY)), '\x05ERROR\x03400')
  for (const end of [dialer, listener]) t.regex(end.fault, /not admitted/)
  const boxes = { INITIATE: (data) => data.write(KEYS.gate.publicKey, 'base64url') }
  t.regex(shakeHands({ dialerKeys, boxes }).listener.fault, /vouch is not authentic/)
})

test('CURVE checks D1 and A3 refuse to dial with a missing or low-order server key', (t) => {
  const { dialer } = curveMechanisms(FAST)(KEYS)
  t.throws(() => dialer(undefined), { message: /names a key/ })
  t.throws(() => dialer('A'.repeat(43)).begin(), { message: /low order/ })
})

test('each CURVE handshake uses new ephemeral keys, new random nonces and a new cookie', (t) => {
  const seen = new Set()
  const note =
    (...bounds) =>
    (bytes) =>
      void seen.add(bytes.toString('hex', ...bounds))
  const boxes = { WELCOME: note(0, 32), 'WELCOME-': note(32), VOUCH: note(0, 32), INITIATE: note(32, 48) }
  for (const _ of [1, 2]) t.truthy(shakeHands({ boxes, frames: { WELCOME: note(10, 26) } }).dialer.cipher)
  t.is(seen.size, 10)
})

test('a CURVE handshake fails if a command is truncated, modified, duplicated, reflected or replayed', (t) => {
  const earlier = shakeHands().sent
  const attacks = {
    cut: (frame, at) => framed(bodyOf(frame).subarray(0, at % bodyOf(frame).length), COMMAND),
    change: (frame, at) =>
      frame.map((byte, index) => (index === at % frame.length ? byte ^ (1 << (at % 8)) : byte)),
    repeat: (frame) => Buffer.concat([frame, frame]),
    reflect: (_, at, before) => before[at % before.length] ?? earlier.WELCOME,
    replay: (_, at) => earlier[NAMES[at % NAMES.length]],
  }
  const choices = [fc.constantFrom(...NAMES), fc.constantFrom(...Object.keys(attacks)), fc.nat()]
  const property = fc.property(...choices, (name, attack, at) => {
    const change = (frame, sent) => attacks[attack](frame, at, Object.values(sent).slice(0, -1))
    const { dialer, listener } = shakeHands({ frames: { [name]: change } })
    // A larger size in a header makes the receiver wait, until the timeout of the handshake.
    t.truthy(dialer.fault ?? listener.fault ?? (attack === 'change' && dialer.cipher === undefined))
    t.deepEqual([...dialer.messages, ...listener.messages], [])
  })
  fc.assert(property, { seed: 26, numRuns: 200 })
})

test('CURVE check A5 expects the next nonce to follow the one received in HELLO or READY', (t) => {
  const withNonce = (name, at) => {
    const seal = (box, nonce, key) => FAST.seal(box, nonce.includes(name) ? flip(23)(nonce) : nonce, key)
    return shakeHands({ ...inCommand(name, flip(at))[1], libraries: Array(2).fill({ ...FAST, seal }) })
  }
  t.regex(withNonce('HELLO', 119).listener.fault, /INITIATE is out of sequence/)
  const { dialer, listener } = withNonce('READY', 13)
  dialer.read(listener.cipher.encrypt([Buffer.of(1)]))
  t.regex(dialer.fault, /MESSAGE is out of sequence/)
})

test('CURVE check L2 refuses a bad HELLO signature before an ephemeral key pair is generated', (t) => {
  const libraries = [FAST, { ...FAST, newPair: undefined }]
  t.regex(shakeHands({ ...inBox('HELLO', flip(0))[1], libraries }).listener.fault, /signature/)
})
