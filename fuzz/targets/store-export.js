/** An export of the store, as `store import` reads it. */

import assert from 'node:assert'
import { ExportWriter, readExport } from '../../dist/src/features/store/backup/backup-format.js'
import { sealValue } from '../../dist/src/features/store/protocol/values.js'
import { cutIntoChunks, JSON_WORDS } from '../input.js'

export const parser = ['features/store/backup/backup-format.ts']
export const dictionary = JSON_WORDS
export const maxBytes = 8192

export function seeds() {
  const entry = (key, value) => ({ key, value: sealValue('seal', key, value) })
  const text = write([
    { source: 'a1', token: 7 },
    entry('config/grün', { sizes: [1, 2.5], name: null }),
    entry('bytes', Buffer.of(0, 255)),
    entry('date', { at: new Date(0), big: 2n ** 63n }),
    { ...entry('session', 'x'), ttl: 60_000, expiresAt: 1_700_000_000_000 },
    { key: 'gone' },
  ])
  // The checksum is optional, and the fuzzer could not correct it.
  const unchecked = text.replace(/,"crc32":\d+/, '')
  return [Buffer.from(text), Buffer.from(unchecked), Buffer.from(`\ufeff${unchecked}`, 'utf16le')]
}

export async function fuzz(bytes) {
  const result = await read([bytes])
  const split = await read(cutIntoChunks(bytes))
  // A chunk is decoded before its lines are read, so the split decides which of two faults is named.
  if ([result, split].some(({ error }) => error?.endsWith('convert it to UTF-8')))
    assert(result.error !== undefined && split.error !== undefined)
  else assert.deepStrictEqual(split, result)
  if (result.items.length === 0) return
  const { items } = result
  for (const { ttl, expiresAt } of items) assert(ttl === undefined || (ttl > 0 && Number.isFinite(expiresAt)))
  assert.deepStrictEqual(await read([write(items)]), { items, error: undefined })
}

async function read(chunks) {
  const items = []
  try {
    for await (const item of readExport(chunks)) items.push(item)
    return { items, error: undefined }
  } catch (error) {
    assert(['INVALID_ARGUMENT', 'TOO_LARGE'].includes(error.code), error)
    return { items, error: error.message }
  }
}

function write([{ source, token }, ...entries]) {
  const writer = new ExportWriter()
  const head = writer.head(source, token)
  const lines = entries.map(({ key, value, ttl, expiresAt }) =>
    writer.entry('export', { key, value, expiresIn: ttl }, expiresAt - ttl),
  )
  return [head, ...lines, writer.end(1)].join('')
}
