/** The frames of one ZeroMQ message, sealed or not, and the messages and node metadata in them. */

import assert from 'node:assert'
import { decodeMetadata, encodeMetadata } from '../../dist/src/core/membership/metadata.js'
import {
  contentOf,
  decodeFrames,
  isLarge,
  pack,
  readContent,
  sizeOf,
} from '../../dist/src/core/wire/batch.js'
import { FRAME_HEADER_BYTES } from '../../dist/src/core/wire/limits.js'
import { FrameSeal, unseal } from '../../dist/src/core/wire/seal.js'
import { malformedVectors, sealedVectors, vectors } from '../../dist/test/core/wire/vectors.js'
import { FILLER, inflate, joinParts, splitParts } from '../input.js'

const NOW = 1000

export const parser = [
  ...['batch', 'fields', 'frequent-messages', 'reader', 'seal'].map((name) => `core/wire/${name}.ts`),
  'core/membership/metadata.ts',
]
export const maxBytes = 2048

export function seeds() {
  const card = encodeMetadata({
    ...{ name: 'worker-7', pattern: 'worker-*', incarnation: 5, revision: 1, version: '0.14.0' },
    ...{ addresses: ['10.0.0.5:3264'], labels: { zone: 'a' }, announced: { verbs: ['resize'] } },
  })
  const shorten = (frame, index) => (index > 0 && frame.length > maxBytes ? FILLER : frame)
  return [
    ...[...vectors, ...malformedVectors].map(({ frames }) => joinParts(frames.map(shorten))),
    ...sealedVectors.map(({ frame }) => frame),
    ...pack(NOW, [{ kind: 'card', card }]),
  ]
}

export function fuzz(input) {
  const received = splitParts(inflate(input))
  if (new FrameSeal(input.length % 2 === 0).check(received) !== undefined) return
  const { messages, unknown, malformed } = decodeFrames(unseal(received), NOW)
  assert(messages.length + unknown > 0 || malformed !== undefined, 'nothing is dropped without a reason')
  for (const message of messages) {
    checkRoundTrip(message)
    for (const card of message.cards ?? (message.card ? [message.card] : [])) checkMetadata(card)
  }
}

function checkRoundTrip(message) {
  const frames = pack(NOW, [message])
  assert(Buffer.concat(frames).length <= FRAME_HEADER_BYTES + sizeOf(message), 'sizeOf is an upper bound')
  const sealed = new FrameSeal(true).seal(frames, (size) => Buffer.alloc(size))
  assert.equal(new FrameSeal(true).check(sealed), undefined)
  const expected = { messages: [message], unknown: 0, malformed: undefined }
  assert.deepStrictEqual(decodeFrames(unseal(sealed), NOW), expected)
  if (!isLarge(message)) assert.deepStrictEqual(readContent(contentOf(message), NOW), message)
}

function checkMetadata(card) {
  const metadata = decodeMetadata(card)
  if (typeof metadata === 'string') return
  // What features announce is any body, which has a target of its own.
  const own = { ...metadata, announced: {} }
  assert.deepStrictEqual(decodeMetadata(encodeMetadata(own)), own)
}
