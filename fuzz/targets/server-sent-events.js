/** The body of a text/event-stream, from the server behind an HTTP worker. */

import assert from 'node:assert'
import { EncodingError } from '../../dist/src/base/decoding.js'
import { EventParser } from '../../dist/src/integrations/http/workers/url/event-parser.js'
import { cutIntoChunks } from '../input.js'

const MAX_CHARACTERS = 200

export const parser = ['integrations/http/workers/url/event-parser.ts']
export const maxBytes = 4096

export function seeds() {
  const stream = encode([
    { name: 'message', data: '{"n":1}' },
    { name: 'progress', data: 'grün\n\u{1f600}' },
    { name: 'end', data: undefined },
  ])
  return [stream, `\ufeff: comment\nid: 1\n${stream}`.replaceAll('\n', '\r\n')].map((text) =>
    Buffer.from(text),
  )
}

export function fuzz(bytes) {
  let result
  try {
    result = read([bytes], MAX_CHARACTERS)
  } catch (error) {
    return assert(error instanceof EncodingError, error)
  }
  assert.deepStrictEqual(read(cutIntoChunks(bytes), MAX_CHARACTERS), result)
  const { events } = result
  for (const { name, data = '' } of events) assert(Math.max(name.length, data.length) <= MAX_CHARACTERS)
  assert.deepStrictEqual(read([Buffer.from(encode(events))], Number.POSITIVE_INFINITY).events, events)
}

function read(chunks, maxCharacters) {
  const parser = new EventParser(maxCharacters)
  const events = chunks.flatMap((chunk) => parser.push(chunk))
  return { events, isTooLarge: parser.isTooLarge, isInEvent: parser.isTooLarge || parser.isInEvent }
}

function encode(events) {
  const dataLines = (data) => data?.split('\n').map((line) => `data: ${line}\n`) ?? []
  return events.map(({ name, data }) => `event: ${name}\n${dataLines(data).join('')}\n`).join('')
}
