/**
 * What the two workers for other languages share, `handleUrl` and `handleCommand`: their options, and how
 * bodies and uploads become bytes, and bytes become replies. JSON is a value, and anything else is bytes.
 */

import type { Writable } from 'node:stream'
import { isBytes } from '../../base/realm.ts'
import type { BodyValue, HandlerContext } from '../../node/api/messages.ts'
import { checkOptions, checkVerb, count, invalid, RESERVED_PREFIX } from '../../node/host.ts'

/** The default `maxBody` of a node. */
const MAX_REPLY_BYTES = 64 * 1024 * 1024
/** With its string, a reply must fit into the memory of V8. */
const HIGHEST_MAX_REPLY_BYTES = 256 * 1024 * 1024
/** Web servers accept headers of about 8 KiB. */
const MAX_BESIDE_BYTES = 4096

/** The options that `handleUrl` and `handleCommand` share. */
export interface WorkerOptions {
  /**
   * How many calls and streams run at the same time. Further ones go to another member, or wait. Default: no
   * limit for a URL, and the number of processors for a command.
   */
  readonly concurrency?: number
  /**
   * The most bytes of one reply or one event, up to 256 MiB. A call that gets more fails. It does not limit
   * the length of a stream. Default 64 MiB.
   */
  readonly maxReply?: number
}

/** A verb that another program handles. */
export interface Worker {
  /** Stops offering the verb, as the end of the node does. Running calls go on. */
  close(): void
}

/** Checks what `handle` checks, because a worker may call that much later. Returns the limit of a reply. */
export function checkWorker(verb: string, options: WorkerOptions): number {
  checkVerb(`handle ${JSON.stringify(verb)}`, verb)
  if (verb.startsWith(RESERVED_PREFIX))
    throw invalid(`Cannot handle "${verb}": verbs that begin with "${RESERVED_PREFIX}" are reserved`)
  checkOptions(`handle "${verb}"`, options)
  const { concurrency = 1, maxReply = MAX_REPLY_BYTES } = options
  if (count('concurrency', concurrency) === 0) throw invalid('"concurrency" is at least 1, not 0')
  if (Number.isInteger(maxReply) && maxReply > 0 && maxReply <= HIGHEST_MAX_REPLY_BYTES) return maxReply
  throw invalid(`"maxReply" is a number of bytes from 1 to ${HIGHEST_MAX_REPLY_BYTES}, not ${maxReply}`)
}

/** An error of the other program, with fields for `error.remote`. Its stack would show only zmqnet. */
export function failure(message: string, fields: object = {}): Error {
  return Object.assign(new Error(message), fields, { stack: `Error: ${message}` })
}

/** As on the command line, bytes inside of a value become {"base64": "..."}, and a bigint becomes a text. */
export function jsonOf(body: BodyValue): string {
  return JSON.stringify(body ?? null, function (this: Record<string, unknown>, key: string, value: unknown) {
    const original = this[key]
    if (isBytes(original)) return { base64: Buffer.from(original).toString('base64') }
    return typeof value === 'bigint' ? value.toString() : value
  })
}

/** The value of JSON in UTF-8; undefined for anything else. */
export function parseJson(source: string | Uint8Array): BodyValue {
  try {
    const isText = typeof source === 'string'
    return JSON.parse(isText ? source : new TextDecoder('utf-8', { fatal: true }).decode(source))
  } catch {
    return undefined
  }
}

/** An upload takes the place of the body. This is the body for a header or a variable: JSON in ASCII. */
export function besideUpload(body: BodyValue): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  const text = jsonOf(body).replace(/[^ -~]/g, escaped)
  if (text.length <= MAX_BESIDE_BYTES) return text
  throw failure(
    `Beside an upload, the body has at most ${MAX_BESIDE_BYTES} bytes as JSON, not ${text.length}`,
  )
}

/**
 * The upload; undefined without one. Only an upload is an iterator. To look for a first item instead would
 * take an empty file for no upload, and the program would get the body of the call as its content.
 */
export function uploadOf({ input }: HandlerContext): AsyncIterable<BodyValue> | undefined {
  return 'next' in input ? input : undefined
}

/** Writes an upload as fast as the program reads it. When it breaks, this rejects and `sink` stays open. */
export async function writeUpload(upload: AsyncIterable<BodyValue>, sink: Writable): Promise<void> {
  for await (const item of upload) {
    const piece = isBytes(item) || typeof item === 'string' ? item : `${jsonOf(item)}\n`
    const error = await new Promise((resolve) => sink.write(piece, resolve))
    // A program need not read all of its input. Its status or exit code tells whether it has failed.
    if (error) return
  }
  sink.end()
}

/** All bytes of a reply. `who` begins the message of the error. */
export async function collect(
  pieces: AsyncIterable<Uint8Array>,
  maxBytes: number,
  who: string,
): Promise<Buffer> {
  const all: Uint8Array[] = []
  let sizeBytes = 0
  for await (const piece of pieces) {
    sizeBytes += piece.length
    if (sizeBytes > maxBytes)
      throw failure(`${who} gave more than ${maxBytes} bytes, the limit of a reply; use stream() for more`, {
        code: 'TOO_LARGE',
      })
    all.push(piece)
  }
  return Buffer.concat(all, sizeBytes)
}
