/** The batches of a publisher: what it sends is what it keeps, wherever its buffers end. */

import test from 'ava'
import fc from 'fast-check'
import { ownCopy, sizeOf, unpackMessages } from '../../../../src/features/topics/protocol/message.ts'
import { MessagePacker, selectMessages } from '../../../../src/features/topics/protocol/packer.ts'

const content = fc.record({
  topic: fc.constantFrom('a', 'b/c', '\u6e29\u5ea6'),
  size: fc.constantFrom(0, 1, 50, 700),
  headers: fc.constantFrom(undefined, Buffer.from([1, 2])),
  expiryMs: fc.constantFrom(Number.POSITIVE_INFINITY, 1000),
  isWanted: fc.boolean(),
})

test("T8: MessagePacker's batches, their subsets and its kept messages all equal what was published", (t) => {
  fc.assert(
    fc.property(fc.array(fc.array(content, { maxLength: 6 }), { minLength: 1, maxLength: 5 }), (batches) => {
      const packer = new MessagePacker(500)
      let seq = 0
      const taken = batches.map((batch) => {
        const expected = batch.map(({ topic, size, headers, expiryMs }) => {
          seq += 1
          const bytes = Buffer.alloc(size, seq)
          packer.add({ topic, body: { type: 'raw', bytes }, headers, expiryMs }, seq, seq)
          const body = { type: 'raw', bytes: Buffer.from(bytes) } as const
          bytes.fill(0)
          return { topic, seq, at: seq, expiresAt: seq + expiryMs, body, headers }
        })
        return { batch, expected, packed: packer.take(7, 100) }
      })
      for (const { batch, expected, packed } of taken) {
        t.deepEqual(unpackMessages(packed.bytes, 100), { incarnation: 7, messages: expected })
        t.deepEqual(packed.messages.map(ownCopy), expected)
        t.deepEqual(packed.messages.map(sizeOf), expected.map(sizeOf))
        const isWanted = (index: number): boolean => batch[index]?.isWanted === true
        const messages = expected.filter((_, index) => isWanted(index))
        t.deepEqual(unpackMessages(selectMessages(packed, isWanted), 100), { incarnation: 7, messages })
      }
    }),
    { seed: 1, numRuns: 60 },
  )
})
