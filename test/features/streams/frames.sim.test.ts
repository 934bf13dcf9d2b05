/** The frames of streams: what is written is read again, and no bytes make the readers throw. */

import test from 'ava'
import fc from 'fast-check'
import { chunkFrame, readFrame, readItem } from '../../../src/features/streams/frames.ts'
import { decodeOpening, encodeOpening } from '../../../src/features/streams/messages.ts'
import { StreamReceiver } from '../../../src/features/streams/receiver.ts'

const id = fc.integer({ min: 0, max: 2 ** 46 })

test('the items of a chunk frame round-trip, and readItem returns undefined for a truncated item', (t) => {
  const address = fc.record({ to: fc.constantFrom('reader', 'provider'), id })
  const bodies = fc.array(fc.uint8Array(), { minLength: 1 })
  const property = fc.property(address, bodies, (given, all) => {
    const frame = readFrame(
      chunkFrame(
        given,
        all.map((bytes) => ({ type: 'raw', bytes })),
      ),
    )
    t.like(frame, { ...given, kind: 'chunk' })
    let position = 0
    for (const bytes of all) {
      const item = readItem(frame.payload, position)
      t.deepEqual([...item.bytes], [...bytes])
      t.is(readItem(frame.payload.subarray(0, item.end - 1), position), undefined)
      position = item.end
    }
    t.is(position, frame.payload.length)
  })
  fc.assert(property, { seed: 1, numRuns: 50 })
})

test('readFrame and decodeOpening never throw on arbitrary input, and encodeOpening round-trips', (t) => {
  const property = fc.property(fc.uint8Array(), fc.string(), id, (bytes, text, number) => {
    readItem(readFrame(bytes)?.payload ?? Buffer.alloc(0), 0)
    decodeOpening(text)
    const isBusy = number % 2 === 0
    const opening = {
      reader: 'a',
      incarnation: number,
      id: number,
      wantsItems: true,
      hasInput: false,
      isBusy,
      isDeferred: number % 4 === 0,
    }
    t.deepEqual(decodeOpening(encodeOpening(opening)), opening)
  })
  fc.assert(property, { seed: 1 })
})

test('StreamReceiver refuses a chunk beyond its flow-control credit', (t) => {
  const inlet = new StreamReceiver(() => {})
  t.deepEqual([inlet.add(Buffer.alloc(70_000)), inlet.add(Buffer.alloc(1))], [true, false])
})
