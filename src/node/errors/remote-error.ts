/**
 * Serializes a handler's error for its caller: the message, `name`, `code`, `status` or `statusCode`, `data`,
 * and the code of a cause from the system. Other fields are not sent, because libraries put queries, requests
 * and passwords in them.
 */

import { constants } from 'node:os'
import { isError } from '../../base/realm.ts'
import { listOf, record, text as textShape, where, wholeListOf } from '../../base/shapes.ts'
import { listCauses } from '../../base/wording.ts'
import { encodeBody } from '../../core/wire/body.ts'
import { truncate } from '../../core/wire/fields.ts'
import { MAX_CODE_BYTES, MAX_DETAILS_BYTES, MAX_TEXT_BYTES } from '../../core/wire/limits.ts'
import type { Reject } from '../../core/wire/messages.ts'
import type { BodyIssue, RemoteError } from '../../errors.ts'
import { decodeReceived } from '../bodies/received.ts'
import { repairOwnText } from '../bodies/repair.ts'

type Packed = Pick<Reject, 'code' | 'text' | 'details'>

/** A registered symbol, because each integration is bundled with its own copy of this file. */
const INTERRUPTED = Symbol.for('zmqnet.interrupted')
/** What `unpackError` has returned, which a handler may throw on. */
const received = new WeakSet<object>()
const interruptions = new WeakSet<RemoteError>()
/** The frames of a job's error. They are no field of it, so that no caller can get them. */
export const framesOf = new WeakMap<RemoteError, string>()
const MAX_FRAMES_BYTES = 3072
/** The codes of DNS, TLS and undici. `constants.errno` has the other codes of the system. */
const NETWORK_CODES = [
  /^(ENOTFOUND$|EAI_|UND_ERR_|ERR_TLS_|ERR_SSL_|UNABLE_TO_GET_ISSUER_CERT|UNABLE_TO_VERIFY_LEAF_SIGNATURE$)/,
  /^(CERT_(HAS_EXPIRED|NOT_YET_VALID|REVOKED|UNTRUSTED)|(DEPTH_ZERO_)?SELF_SIGNED_CERT(_IN_CHAIN)?)$/,
]

/**
 * Marks a handler's error as an interruption: its backend has died or is not ready. The call did not cause
 * the failure, so an idempotent call is retried on another member (V16).
 */
export function interrupted<Thrown extends Error>(error: Thrown): Thrown {
  return Object.defineProperty(error, INTERRUPTED, { value: true })
}

/** True if the remote handler marked its error with `interrupted`. */
export function wasInterrupted(remote: RemoteError | undefined): boolean {
  return remote !== undefined && interruptions.has(remote)
}

/** Never throws, although a handler may throw any value. */
export function packError(thrown: unknown, withFrames = false): Packed {
  try {
    const { name, code, status, statusCode, data } = Object(thrown) as Readonly<Record<string, unknown>>
    const statuses = [status, statusCode].map(scalarOf)
    const small = {
      // The `name` of another object may be that of a person.
      name:
        (isError(thrown) || received.has(thrown as object)) && name !== 'Error' ? scalarOf(name) : undefined,
      code: typeof code === 'number' ? code : undefined,
      status: statuses.find((each) => typeof each === 'number') ?? statuses[0] ?? statuses[1],
      cause: findSystemCause(thrown),
      frames: withFrames ? readFrames(thrown) : undefined,
      ...(INTERRUPTED in Object(thrown) && { isInterrupted: true }),
    }
    const packed = { code: String(scalarOf(code) ?? ''), text: truncate(messageOf(thrown), MAX_TEXT_BYTES) }
    try {
      return { ...packed, details: packDetails({ ...small, data }) }
    } catch (error) {
      const text = `${truncate(packed.text, MAX_TEXT_BYTES / 2)} (its data is left out: ${messageOf(error)})`
      // Keep `retry: false` even if the other data is dropped, because it decides whether a job runs again.
      const kept = Object(data).retry === false ? { retry: false } : undefined
      return { ...packed, text: text.toWellFormed(), details: packDetails({ ...small, data: kept }) }
    }
  } catch {
    return { code: '', text: 'It threw a value that cannot be converted to text' }
  }
}

export function unpackError({ code, text, details }: Packed): RemoteError {
  const fields = readDetails(details)
  const status = scalarOf(fields.status)
  const cause = findSystemCause(fields, 1)
  const remote = {
    message: text,
    ...(typeof fields.name === 'string' && { name: truncate(fields.name, MAX_CODE_BYTES) }),
    ...(code !== '' && { code: scalarOf(fields.code) ?? code }),
    ...(status !== undefined && { status }),
    ...(fields.data !== undefined && { data: fields.data }),
    ...(cause && { cause }),
  }
  if (typeof fields.frames === 'string') framesOf.set(remote, truncate(fields.frames, MAX_FRAMES_BYTES))
  if (fields.isInterrupted === true) interruptions.add(remote)
  received.add(remote)
  return remote
}

/** A program's own causes, and all messages, may hold secrets. The depth ends a circle of causes. */
function findSystemCause(thrown: unknown, depth = 5): RemoteError['cause'] {
  for (const cause of depth === 0 ? [] : listCauses(Object(thrown))) {
    const [name, code] = [`${scalarOf(Object(cause).name)}`, `${scalarOf(Object(cause).code)}`]
    const isSystem = Object.hasOwn(constants.errno, code) || NETWORK_CODES.some((each) => each.test(code))
    const found = isSystem ? { name, code } : findSystemCause(cause, depth - 1)
    if (found !== undefined) return found
  }
  return undefined
}

/** The stack begins with the message, whose lines may look like frames. */
function readFrames(thrown: unknown): string | undefined {
  const stack = isError(thrown) ? String(thrown.stack).replace(thrown.message, '') : ''
  const frames = stack.match(/(?<=^ {4})at .*/gm)
  return frames ? truncate(frames.join('\n'), MAX_FRAMES_BYTES) : undefined
}

export const Issues = listOf(
  record({
    path: wholeListOf(where<string | number>((key) => scalarOf(key) !== undefined)),
    message: textShape,
  }),
)

/** Returns the details of a refusal, with as many of the first issues as fit. */
export function packIssues(all: readonly BodyIssue[]): Uint8Array | undefined {
  try {
    return packDetails({
      issues: all.map(({ path, message }) => ({ path, message: truncate(message, MAX_TEXT_BYTES) })),
    })
  } catch {
    return packIssues(all.slice(0, 0.75 * all.length))
  }
}

export function unpackIssues({ details }: Packed): readonly BodyIssue[] | undefined {
  const issues = Issues.check(readDetails(details).issues)
  return Array.isArray(issues) ? issues : undefined
}

function readDetails(details: Packed['details']): Readonly<Record<string, unknown>> {
  const decoded = details && decodeReceived({ type: 'msgpack', bytes: details })
  return Object(decoded?.ok ? decoded.value : undefined)
}

/** Returns the message of any thrown value. Validation libraries may set `message` to an array. */
export function messageOf(thrown: unknown): string {
  const { message, code } = Object(thrown) as Readonly<Record<string, unknown>>
  if (Array.isArray(message)) return message.join('; ')
  if (message !== undefined && message !== '') return String(message)
  const text = String(thrown)
  const plain = text === '[object Object]' ? 'It threw an object without a message' : text
  return scalarOf(code) ? `${plain}: ${scalarOf(code)}` : plain
}

function packDetails(details: object): Uint8Array | undefined {
  if (Object.values(details).every((value) => value === undefined)) return undefined
  const { bytes } = encodeBody(details, repairOwnText)
  if (bytes.length <= MAX_DETAILS_BYTES) return bytes
  throw new RangeError(`It has ${bytes.length} bytes, the limit is ${MAX_DETAILS_BYTES}`)
}

function scalarOf(value: unknown): string | number | undefined {
  if (typeof value === 'string') return truncate(value, MAX_CODE_BYTES)
  return typeof value === 'number' ? value : undefined
}
