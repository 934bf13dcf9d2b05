/**
 * Converts Nest's patterns, values, headers and errors for the mesh. Controllers see them as they would on
 * Nest's NATS transport.
 */

import { NatsRecord } from '@nestjs/microservices'
import { isInstance } from '../../base/realm.ts'
import { cannot } from '../../base/wording.ts'
import type { BodyValue, MessageHeaders } from '../../node/api/messages.ts'

/** The `code` of a handler error whose `data` is the output of Nest's exception filters. */
export const NEST_ERROR = 'NEST_ERROR'

/**
 * The header by which a proxy accepts several values in one reply, and the key of their list in it. It
 * names the verb, so that it has no effect when a handler forwards it.
 */
export const VALUES = 'zmqnet.values'

/** Throws if the pattern has a NATS wildcard, which would silently match only itself. */
export function checkLiteral(pattern: string, warn: (text: string) => void): void {
  if (/(^|\/)[+#](\/|$)/.test(pattern))
    warn(`The pattern "${pattern}" matches only itself; for + and # as wildcards, use node.subscribe()`)
  const wildcard = pattern.split('.').find((token) => token === '*' || token === '>')
  if (wildcard === undefined || pattern.startsWith('{')) return
  const remedy = 'give the decorator a list of literal patterns, or use node.subscribe() with + and #'
  throw cannot(`use the pattern "${pattern}"`, `"${wildcard}" is a wildcard of NATS; ${remedy}`)
}

/** Patterns are literal, so characters that are special in a topic filter are percent-encoded. */
export function topicOf(pattern: string): string {
  return pattern.replace(/^\$|[+#%]/g, (sign) => encodeURIComponent(sign))
}

/** JSON escapes a surrogate only when it is lone. The first alternative skips an escaped backslash. */
const LONE_SURROGATE = /\\\\|\\ud[89a-f][0-9a-f]{2}/g

/**
 * Round-trips a value through JSON, because pipes expect dates as strings. Unwraps a NatsRecord. Replaces
 * lone surrogates with U+FFFD, because a message may contain only well-formed text.
 */
export function bodyOf(value: unknown): BodyValue {
  const text = JSON.stringify(value instanceof NatsRecord ? value.data : value)
  if (text === undefined) return undefined
  if (!text.includes('\\ud')) return JSON.parse(text)
  return JSON.parse(text.replace(LONE_SURROGATE, (found) => (found === '\\\\' ? found : '\ufffd')))
}

/** Returns a NatsRecord's headers as an object. Multiple `MsgHdrs` values are joined as in HTTP. */
export function headersOf(value: unknown): MessageHeaders | undefined {
  const headers = value instanceof NatsRecord ? value.headers : undefined
  if (typeof headers?.keys !== 'function') return headers
  const textOf = (name: string): string =>
    isInstance<Map<string, string>>(headers, Map)
      ? String(headers.get(name))
      : headers.values(name).join(', ')
  return Object.fromEntries([...headers.keys()].map((name: string) => [name, textOf(name)]))
}

/** Wraps the output of Nest's exception filters in the error that the handler throws. */
export function failureOf(payload: unknown): Error {
  const { message } = Object(payload) as { readonly message?: unknown }
  const text = typeof message === 'string' ? message : JSON.stringify(payload)
  return Object.assign(new Error(text), { code: NEST_ERROR, data: bodyOf(payload) })
}
