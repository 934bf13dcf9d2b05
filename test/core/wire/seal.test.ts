/** Sealed frames without sockets: their bytes, and what a receiver makes of frames that were tampered with. */

import test from 'ava'
import fc from 'fast-check'
import { decodeFrames } from '../../../src/core/wire/batch.ts'
import { FrameSeal, unseal } from '../../../src/core/wire/seal.ts'
import { allocateFrame } from '../../../src/node/runtime/frame-buffers.ts'
import { sealedVectors, vectors } from './vectors.ts'

const SEEDED = { seed: 1, numRuns: 300 }
const SAY_HELLO = Buffer.from('7a01000104', 'hex')

for (const { name, number, frames, frame } of sealedVectors)
  test(`J9: FrameSeal encodes the test vector "${name}" to the expected bytes, and unseal reverses it`, (t) => {
    const sender = new FrameSeal(true)
    for (let before = 0; before < number; before += 1) sender.seal([SAY_HELLO], allocateFrame)
    t.deepEqual(sender.seal(frames, allocateFrame), [frame])
    t.deepEqual(unseal([frame]), frames)
    t.like(decodeFrames(frames, 0), { malformed: undefined, unknown: 0 })
  })

test('J9: FrameSeal packs each message into one frame, and unseal gives a large body its own buffer', (t) => {
  const [sender, receiver] = [new FrameSeal(true), new FrameSeal(true)]
  for (const { frames } of [...vectors, ...sealedVectors]) {
    const sealed = sender.seal(frames, allocateFrame)
    t.is(sealed.length, 1)
    t.is(receiver.check(sealed), undefined)
    t.deepEqual(unseal(sealed), frames)
  }
  t.is(unseal([sealedVectors[1].frame])[1].buffer.byteLength, 8192)
})

test('J9: FrameSeal reuses the buffer of a large frame only after the peer has confirmed that frame', (t) => {
  const [sender, receiver] = [new FrameSeal(true), new FrameSeal(true)]
  const large = (filling) => sender.seal([SAY_HELLO, Buffer.alloc(600_000, filling)], allocateFrame)[0]
  const first = large(1)
  sender.check(receiver.seal([SAY_HELLO], allocateFrame))
  const second = large(2)
  t.deepEqual([first.at(-1), second.at(-1)], [1, 2])
  receiver.check([first])
  sender.check(receiver.seal([SAY_HELLO], allocateFrame))
  t.true(large(3).buffer === first.buffer)
  large(4)
  t.is(second.at(-1), 2)
})

test('J8: FrameSeal leaves frames unchanged if sealing was not negotiated', (t) => {
  const { frames } = sealedVectors[1]
  t.is(new FrameSeal().seal(frames, allocateFrame), frames)
  t.is(new FrameSeal().check(frames), undefined)
  t.is(unseal(frames), frames)
})

test('J10: FrameSeal.check rejects dropped, repeated or reordered frames, and multipart messages', (t) => {
  const messages = fc.array(fc.array(fc.nat(3), { minLength: 1, maxLength: 2 }), { maxLength: 4 })
  const property = fc.property(messages, (picks) => {
    const [sender, receiver] = [new FrameSeal(true), new FrameSeal(true)]
    const sent = [0, 1, 2, 3].flatMap(() => sender.seal([SAY_HELLO], allocateFrame))
    const refusedAt = picks.findIndex((pick) => receiver.check(pick.map((at) => sent[at])) !== undefined)
    return refusedAt === picks.findIndex((pick, at) => pick.length > 1 || pick[0] !== at)
  })
  t.notThrows(() => fc.assert(property, SEEDED))
})

test('J10: FrameSeal.check accepts a single unsealed frame, but rejects a message of two frames', (t) => {
  t.is(new FrameSeal(true).check([SAY_HELLO]), undefined)
  t.regex(new FrameSeal(true).check(sealedVectors[1].frames), /2 frames instead of one/)
})

test("J9: random bytes after a sealed frame's prefix are reported as malformed, without throwing", (t) => {
  const property = fc.property(fc.uint8Array({ maxLength: 24 }), (rest) => {
    const frames = [Buffer.concat([Buffer.of(0x7a, 2), rest])]
    new FrameSeal(true).check(frames)
    return decodeFrames(unseal(frames), 0).malformed !== undefined
  })
  t.notThrows(() => fc.assert(property, SEEDED))
})
