/** The primitives of CURVE with both libraries, and its messages. */

import test from 'ava'
import fc from 'fast-check'
import { CurveCipher } from '../../../src/transport/curve/cipher.ts'
import { deriveBoxKey, loadPrimitives } from '../../../src/transport/curve/primitives.ts'
import { COMMAND, MORE } from '../../../src/transport/direct/zmtp.ts'
import { bodyOf, FAST, framed, LIMIT, SLOW, shakeHands } from './wire.ts'

const hex = (text) => Buffer.from(text, 'hex')
const HI = [Buffer.from('hi')]

test('deriveBoxKey matches NaCl for the shared secret of RFC 7748, and returns an unpooled buffer', (t) => {
  const key = deriveBoxKey(hex('4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742'))
  t.is(key.toString('hex'), '1b27556473e985d462cd51197a9a46c76009549eac6474f206c4ee0844f68389')
  t.is(key.buffer.byteLength, 32)
})

test('low-order public keys, and all-zero or short shared secrets, yield no encryption key', (t) => {
  const points = [
    ...['00', '01'].map((first) => first.padEnd(64, '0')),
    ...['ec', 'ed', 'ee'].map((first) => `${first.padEnd(62, 'f')}7f`),
    'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
    '5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157',
  ]
  for (const point of points) t.is(FAST.boxKey(hex(point), FAST.newPair()), undefined)
  for (const secret of [Buffer.alloc(32), Buffer.alloc(28, 1)]) t.is(deriveBoxKey(secret), undefined)
})

test('loadPrimitives falls back to @noble/ciphers, with the reason, if sodium-native is incomplete or fails to load', (t) => {
  t.regex(SLOW.cipher.problem, /lacks crypto_secretbox_easy/)
  const load = () => {
    throw new Error('Cannot load addon', { cause: new Error('GLIBC_2.33 not found\nmore') })
  }
  t.deepEqual(loadPrimitives(load).cipher, { library: '@noble/ciphers', problem: 'GLIBC_2.33 not found' })
})

const message = fc.array(
  fc.uint8Array({ maxLength: 300, size: 'max' }).map((each) => Buffer.from(each)),
  {
    minLength: 1,
    maxLength: 3,
  },
)

for (const [sender, receiver] of [
  ['dialer', 'listener'],
  ['listener', 'dialer'],
]) {
  const libraries = [FAST, SLOW]

  test(`the ${receiver} decrypts messages from the other crypto library, however the byte stream is split`, (t) => {
    const { [sender]: from, [receiver]: to } = shakeHands({ libraries })
    const property = fc.property(message, fc.integer({ min: 1, max: 400 }), (frames, size) => {
      const bytes = from.cipher.encrypt(frames)
      for (let at = 0; at < bytes.length; at += size) to.read(bytes.subarray(at, at + size))
      t.deepEqual(to.items.at(-1), frames)
    })
    fc.assert(property, { seed: 25, numRuns: 100 })
  })

  test(`the ${receiver} fails on a truncated, modified, replayed, reordered or reflected message`, (t) => {
    const property = fc.property(message, fc.nat(5), fc.nat(), ([data], attack, at) => {
      const { [sender]: from, [receiver]: to } = shakeHands({ libraries })
      const [first, second, third] = [HI, [data], HI].map((frames) => from.cipher.encrypt(frames))
      const body = bodyOf(second)
      const own = [1, 2, 3].map(() => to.cipher.encrypt([data]))
      const instead = [
        framed(body.subarray(0, at % body.length), 0),
        framed(
          body.map((byte, index) => (index === at % body.length ? byte ^ (1 << (at % 8)) : byte)),
          0,
        ),
        framed(body, [MORE, COMMAND, 8, 128][at % 4]),
        first,
        third,
        own.find((each) => bodyOf(each)[15] === body[15]),
      ][attack]
      for (const bytes of [first, instead, second, third]) to.read(bytes)
      t.deepEqual(to.messages, [HI])
      t.truthy(to.fault)
    })
    fc.assert(property, { seed: 26, numRuns: 80 })
  })
}

for (const [library, crypto] of Object.entries({ 'sodium-native': FAST, '@noble/ciphers': SLOW }))
  test(`CURVE check M3 refuses a message with a modified tag, modified data or the wrong direction, with ${library}`, (t) => {
    t.is(crypto.cipher.library, library)
    const session = { key: Buffer.alloc(32, 1), sent: 1, received: 1 }
    const cipherOf = (isDialer) => new CurveCipher(crypto, { ...session, isDialer })
    const sealed = () => bodyOf(cipherOf(true).encrypt(HI))
    t.is(cipherOf(false).decrypt(sealed()), 0)
    t.is(cipherOf(true).decrypt(sealed()), 'its MESSAGE is not authentic')
    for (let at = 16; at < sealed().length; at += 1) {
      const changed = sealed()
      changed[at] ^= 1
      t.is(cipherOf(false).decrypt(changed), 'its MESSAGE is not authentic', `byte ${at}`)
    }
  })

test('CURVE checks M1 to M5 refuse unencrypted commands, wrong sizes and unknown flags', (t) => {
  const command = (text) => (cipher) => cipher.encrypt([Buffer.from(text)], true)
  for (const [fault, make, boxes] of [
    [/wrong flags/, () => framed('\x04PING\0\0', COMMAND)],
    [/not a MESSAGE/, (cipher) => framed(bodyOf(cipher.encrypt(HI)).subarray(0, 32), 0)],
    [/not a MESSAGE/, (cipher) => cipher.encrypt(HI).fill('m', 3, 4)],
    [/above the limit/, (cipher) => cipher.encrypt([Buffer.alloc(LIMIT + 1)]).subarray(0, 9)],
    [/above the limit/, () => Buffer.alloc(9, 0xff).fill(2, 0, 1)],
    ...[3, 4].map((flags) => [
      /unknown flags/,
      (cipher) => cipher.encrypt(HI),
      { MESSAGE: (box) => box.fill(flags) },
    ]),
    ...['', '\x05PING', '\x04PING\0', '\x01X'.padEnd(8193)].map((text) => [/wrong size/, command(text)]),
    [/accepted/, command('\x01X')],
  ]) {
    const { dialer, listener } = shakeHands({ boxes })
    listener.read(make(dialer.cipher))
    t.regex(listener.fault ?? 'accepted', fault)
  }
})

test('CURVE check M6 counts nonces past 2^32, and stops before 2^53', (t) => {
  for (const count of [2 ** 32 - 1, 2 ** 53 - 2]) {
    const session = { key: Buffer.alloc(32, 1), sent: count, received: count }
    const [from, to] = [true, false].map((isDialer) => new CurveCipher(FAST, { ...session, isDialer }))
    const body = bodyOf(from.encrypt(HI))
    t.deepEqual([body.readBigUInt64BE(8), to.decrypt(body)], [BigInt(count + 1), 0])
    t.is(from.encrypt(HI) === undefined, count > 2 ** 32)
    body.writeBigUInt64BE(2n ** 53n, 8)
    t.regex(to.decrypt(body), /out of sequence/)
  }
})

test("a decrypted body in a message's second frame has an ArrayBuffer of exactly its size", (t) => {
  const { dialer, listener } = shakeHands()
  const bytes = dialer.cipher.encrypt([...HI, Buffer.alloc(LIMIT)])
  for (const part of [bytes.subarray(0, 500), bytes.subarray(500)]) listener.read(part)
  t.is(listener.messages[0][1].byteOffset + listener.messages[0][1].buffer.byteLength, LIMIT)
})
