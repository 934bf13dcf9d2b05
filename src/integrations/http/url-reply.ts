/**
 * Turns the response of the web server behind `handleUrl` into a reply, the items of a stream, or an error.
 */

import type { IncomingMessage } from 'node:http'
import type { BodyValue } from '../../node/api/messages.ts'
import { EventParser } from './event-parser.ts'
import { collect, failure, parseJson } from './worker.ts'

/** So much of an error page is read. */
const MAX_ERROR_BYTES = 4096
const JSON_TYPE = /^application\/([\w.-]+\+)?json$/

export interface Reading {
  /** The URL, as errors show it. */
  readonly server: string
  readonly maxReplyBytes: number
  readonly isStream: boolean
  readonly signal: AbortSignal
  /** Ends the connection. */
  hangUp(): void
}

/** The reply, or an async iterable. It hangs up when it has read all that it needs. */
export async function replyOf(response: IncomingMessage, reading: Reading): Promise<BodyValue> {
  const { server, isStream, maxReplyBytes } = reading
  const { statusCode: status = 0, headers } = response
  const type = headers['content-type']?.split(';')[0]?.trim().toLowerCase() ?? ''
  const pieces = piecesOf(response, reading)
  if (status < 200 || status > 299)
    throw reported(`${server} answered ${status}`, await startOf(pieces), status)
  // Without one of these, a server that was killed looks like one that has finished.
  const hasClearEnd = 'content-length' in headers || /chunked/i.test(headers['transfer-encoding'] ?? '')
  if (type === 'text/event-stream') {
    if (isStream) return itemsOf(pieces, reading, hasClearEnd)
    throw failure(`${server} answers with an event stream: use stream() in place of call()`)
  }
  const isJson = JSON_TYPE.test(type)
  if (isStream && !isJson && hasClearEnd && status !== 204) return pieces
  const bytes = await collect(pieces, maxReplyBytes, server)
  if (status === 204) return undefined
  if (!isJson) return bytes
  const value = parseJson(bytes)
  if (value !== undefined) return value
  throw failure(`${server} answered with the type ${type}, but its ${bytes.length} bytes are not JSON`)
}

async function* piecesOf(response: IncomingMessage, reading: Reading): AsyncGenerator<Buffer> {
  try {
    yield* response
  } catch {
    reading.signal.throwIfAborted()
    throw failure(`The connection to ${reading.server} broke before the end of its reply`)
  } finally {
    reading.hangUp()
  }
  // Our own hanging up is a regular end for a response that has no length.
  reading.signal.throwIfAborted()
}

async function* itemsOf(
  pieces: AsyncIterable<Buffer>,
  { server, maxReplyBytes }: Reading,
  hasClearEnd: boolean,
): AsyncGenerator<BodyValue> {
  const parser = new EventParser(maxReplyBytes)
  for await (const piece of pieces) {
    for (const { name, data } of parser.push(piece)) {
      if (name === 'end') return
      if (name === 'error') throw reported(`${server} reported an error`, data ?? '')
      if (data === undefined) continue
      const value = parseJson(data)
      yield value === undefined ? data : value
    }
    if (parser.isTooLarge)
      throw failure(`An event of ${server} has more than ${maxReplyBytes} bytes`, { code: 'TOO_LARGE' })
  }
  if (parser.isInEvent)
    throw failure(`The stream of ${server} ended within an event; an empty line ends each`)
  if (!hasClearEnd) throw failure(`${server} closed its stream without "event: end", so items may be missing`)
}

/** The beginning of an error page. The status says enough when even that does not arrive. */
async function startOf(pieces: AsyncIterable<Buffer>): Promise<string> {
  let start = Buffer.alloc(0)
  try {
    for await (const piece of pieces) {
      start = Buffer.concat([start, piece]).subarray(0, MAX_ERROR_BYTES)
      if (start.length === MAX_ERROR_BYTES) break
    }
  } catch {}
  return start.toString().trim()
}

/** The error that a server reports. JSON may have `message` and `code`, also inside of `error`. */
function reported(what: string, text: string, status?: number): Error {
  const value = parseJson(text)
  const { message, code } = Object(value?.error ?? value)
  const why = [message, value, text].find((each) => typeof each === 'string')
  return failure(why === '' ? what : `${what}: ${why}`, { status, code })
}
