/**
 * The export format: JSON lines with a header, one line per key, and a trailer that proves the file is
 * complete. README.md specifies the format, which later releases must be able to read.
 */

import { crc32 } from 'node:zlib'
import { EncodingError } from '../../../base/decoding.ts'
import { LineSplitter, LongLineError } from '../../../base/line-splitter.ts'
import { isBytes } from '../../../base/realm.ts'
import type { ZmqnetError } from '../../../errors.ts'
import { cannot, unmet } from '../../../node/facades/checks.ts'
import { decodeBody, encodeBody } from '../../../node/facades/wire.ts'
import type { Change, KeyWrite, Mark } from '../protocol/messages.ts'
import {
  checkKey,
  isKeyTtl,
  MAX_VALUE_BYTES,
  openValue,
  seal,
  sealValue,
  unseal,
} from '../protocol/values.ts'

const FORMAT = 1
/** A value may grow sixfold when it is encoded as JSON. */
const MAX_LINE_BYTES = 8 * MAX_VALUE_BYTES
/** Leaves headroom for the tokens issued after an import. */
const MAX_TOKEN = 2 ** 52

export type Source = Iterable<string | Uint8Array> | AsyncIterable<string | Uint8Array>

/** One key of an export. It expires at the wall-clock time `expiresAt`, but after `ttl` at the latest. */
export type Line = KeyWrite & { readonly ttl?: number; readonly expiresAt?: number }

export class ExportWriter {
  #checksum = 0

  /** `token` is the highest token that the store has issued. */
  head(id: string, token: number): string {
    return this.#line({ zmqnet: 'store', format: FORMAT, id, token })
  }

  /** `expiresIn` counts from `readAt`. */
  entry(action: string, { key, value: sealed, expiresIn: ttl }: Change, readAt: number): string {
    if (sealed === undefined) return this.#line({ key, deleted: true })
    const fields = fieldsOfValue(action, key, sealed)
    if (ttl === undefined) return this.#line({ key, ...fields })
    return this.#line({ key, expiring: { at: new Date(readAt + ttl), ttl, ...fields } })
  }

  end(revision: number): string {
    return this.#line({ end: true, revision, crc32: this.#checksum })
  }

  #line(fields: object): string {
    const line = JSON.stringify(fields)
    this.#checksum = crc32(line, this.#checksum)
    return `${line}\n`
  }
}

/** Writes a value as JSON if it round-trips to the same bytes, and as base64 otherwise. */
function fieldsOfValue(action: string, key: string, sealed: Uint8Array): Fields {
  const { type, bytes } = unseal(action, key, sealed)
  const value = openValue(action, key, sealed)
  if (type === 'msgpack' && isJson(value, bytes)) return { value }
  return { [type === 'raw' ? 'bytes' : 'msgpack']: Buffer.from(bytes).toString('base64') }
}

function isJson(value: unknown, bytes: Uint8Array): boolean {
  try {
    return Buffer.compare(encodeBody(JSON.parse(JSON.stringify(value))).bytes, bytes) === 0
  } catch {
    // JSON.stringify throws for 64-bit integers (bigint).
    return false
  }
}

/** Yields the header, then the changes. Throws INVALID_ARGUMENT or TOO_LARGE with the line number. */
export async function* readExport(source: Source): AsyncGenerator<Mark | Line> {
  let [number, checksum] = [0, 0]
  let section: 'head' | 'keys' | 'nothing' = 'head'
  for await (const rawLine of linesOf(source)) {
    number += 1
    // trim() also removes the byte order mark of a source that is a string.
    const line = rawLine.trim()
    if (line === '') continue
    const action = `import line ${number}`
    const fields = fieldsOf(action, line, section === 'head')
    if (section === 'nothing') throw cannot(action, 'the export has ended before it')
    if (section === 'head') yield { source: sourceOf(fields), token: tokenOf(action, fields) }
    else if (fields.end !== true) yield lineOf(action, fields)
    else if (fields.crc32 !== undefined && fields.crc32 !== checksum)
      throw cannot(
        'import',
        'the export is damaged; if you have edited it, remove "crc32" from its last line',
      )
    section = section === 'keys' && fields.end === true ? 'nothing' : 'keys'
    checksum = crc32(line, checksum)
  }
  if (section === 'head') throw notAnExport('import')
  if (section === 'keys')
    throw cannot('import', `the export is cut off after line ${number}; use a complete export`)
}

type Fields = Readonly<Record<string, unknown>>

function fieldsOf(action: string, line: string, isHead: boolean): Fields {
  try {
    const fields: unknown = JSON.parse(line)
    if (typeof fields === 'object' && fields !== null) return fields as Fields
  } catch {
    // Fall through to the more helpful errors below.
  }
  throw isHead
    ? notAnExport(action)
    : cannot(action, 'it is not an object in JSON; the export is damaged or cut off')
}

function notAnExport(action: string): ZmqnetError {
  return cannot(action, 'this is not an export of a store; make one with "zmqnet store export"')
}

function tokenOf(action: string, { zmqnet, format, token }: Fields): number {
  if (zmqnet !== 'store' || typeof format !== 'number') throw notAnExport(action)
  if (format > FORMAT)
    throw cannot(action, `the export has format ${format}, and this release knows ${FORMAT}; upgrade zmqnet`)
  if (typeof token === 'number' && Number.isInteger(token) && token >= 0 && token <= MAX_TOKEN) return token
  throw cannot(action, `its "token" is not a whole number from 0 to ${MAX_TOKEN}`)
}

/** Sanitizes the id, which becomes part of a key and may be anything in a hand-written export. */
function sourceOf({ id }: Fields): string {
  return typeof id === 'string' ? id.replace(/[^\w.-]/g, '_').slice(0, 64) : ''
}

function lineOf(action: string, fields: Fields): Line {
  if (fields.expiring === undefined) return changeOf(action, fields)
  const { at, ttl, value, bytes, msgpack }: Fields = Object(fields.expiring)
  const expiresAt = typeof at === 'string' && /T.*(Z|[+-][\d:]+)$/.test(at) ? Date.parse(at) : Number.NaN
  if (Number.isNaN(expiresAt) || typeof ttl !== 'number' || !isKeyTtl(ttl))
    throw cannot(action, '"expiring" needs "at", such as "2030-01-31T12:00:00Z", and "ttl" in milliseconds')
  return { ...changeOf(action, { key: fields.key, value, bytes, msgpack }), ttl, expiresAt }
}

function changeOf(action: string, fields: Fields): Change {
  const { value, bytes, msgpack, deleted } = fields
  const key = fields.key as string
  checkKey(action, key)
  if (deleted === true) return { key }
  if (value !== undefined) return { key, value: sealValue(action, key, value) }
  const text = bytes ?? msgpack
  const decoded = Buffer.from(typeof text === 'string' ? text : '', 'base64')
  if (decoded.toString('base64') !== text)
    throw cannot(action, 'it needs "value", or "bytes" or "msgpack" in base64')
  if (bytes !== undefined || decoded.length > MAX_VALUE_BYTES)
    return { key, value: sealValue(action, key, decoded) }
  const body = { type: 'msgpack', bytes: decoded } as const
  if (decodeBody(body).ok) return { key, value: seal(key, body) }
  throw cannot(action, 'its "msgpack" is not valid MessagePack')
}

async function* linesOf(source: Source): AsyncGenerator<string> {
  const isWhole = typeof source === 'string' || isBytes(source)
  const lines = new LineSplitter(MAX_LINE_BYTES)
  try {
    for await (const chunk of isWhole ? [source as string | Uint8Array] : source) {
      if (typeof chunk !== 'string' && !isBytes(chunk))
        throw unmet('each part of the source', 'a string or bytes', chunk, 'import')
      yield* lines.push(chunk)
    }
    yield lines.flush()
  } catch (error) {
    const action = `import line ${lines.lineNumber}`
    if (error instanceof LongLineError) throw cannot(action, `it ${error.message}; keep the line ends`)
    throw error instanceof EncodingError ? cannot(action, `it ${error.message}`) : error
  }
}
