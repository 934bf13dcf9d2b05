/** The reader of event streams, however the bytes are cut into pieces. */

import test from 'ava'
import fc from 'fast-check'
import {
  EventParser,
  type ServerEvent,
} from '../../../../../src/integrations/http/workers/url/event-parser.ts'

const SEEDED = { seed: 33, numRuns: 200 }
const line = fc.string({ unit: fc.constantFrom('a', ' ', ':', 'é', '😀', '\ufeff', 'data'), maxLength: 6 })
const events = fc.array(
  fc.record({ name: fc.constantFrom('message', 'end', 'é'), lines: fc.array(line, { minLength: 1 }) }),
)
const sizes = fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1 })

function read(bytes: Uint8Array, pieceSizes: readonly number[], parser = new EventParser(1000)) {
  const found: ServerEvent[] = []
  for (let at = 0, turn = 0; at < bytes.length; turn++) {
    const end = at + pieceSizes[turn % pieceSizes.length]
    found.push(...parser.push(bytes.subarray(at, end)))
    at = end
  }
  return found
}

test('EventParser parses events with LF, CR or CRLF line endings, from chunks of any size', (t) => {
  const property = fc.property(events, fc.constantFrom('\n', '\r', '\r\n'), sizes, (written, end, cuts) => {
    const lines = written.flatMap(({ name, lines }) => [
      ': a comment',
      ...(name === 'message' ? ['id: 7'] : [`event:${name}`]),
      ...lines.map((each) => `data: ${each}`),
      '',
    ])
    const parser = new EventParser(1000)
    const found = read(Buffer.from(`\ufeff${lines.map((each) => each + end).join('')}`), cuts, parser)
    const expected = written.map(({ name, lines }) => ({ name, data: lines.join('\n') }))
    return JSON.stringify(found) === JSON.stringify(expected) && !parser.isInEvent
  })
  t.notThrows(() => fc.assert(property, SEEDED))
})

test('EventParser returns the same events for arbitrary text, however its bytes are chunked', (t) => {
  const parts = fc.constantFrom('data', 'event', ':', ' ', '\r', '\n', '\xc3\xa9', '\0')
  const property = fc.property(fc.array(parts, { size: 'medium' }), sizes, (texts, cuts) => {
    const bytes = Buffer.from(texts.join(''), 'latin1')
    return JSON.stringify(read(bytes, cuts)) === JSON.stringify(read(bytes, [bytes.length]))
  })
  t.notThrows(() => fc.assert(property, SEEDED))
})

test('EventParser returns nothing for a truncated event, and sets isInEvent', (t) => {
  const bytes = Buffer.from('event: a\ndata: é\n\n')
  for (let length = 1; length < bytes.length; length++) {
    const parser = new EventParser(1000)
    t.deepEqual([parser.push(bytes.subarray(0, length)), parser.isInEvent], [[], true])
  }
})

test('EventParser stops and sets isTooLarge when one line or a whole event exceeds the limit', (t) => {
  for (const text of ['x'.repeat(21), 'data: abc\n'.repeat(6), 'data\n'.repeat(22)]) {
    const parser = new EventParser(20)
    const found = read(Buffer.from(`data: 1\n\n${text}\n\ndata: 2\n\n`), [7], parser)
    t.deepEqual([found, parser.isTooLarge], [[{ name: 'message', data: '1' }], true])
  }
})
