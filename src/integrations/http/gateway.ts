/**
 * `POST /call/VERB`: lets programs in any language call the listed verbs. This file decides who may call,
 * bounds the open calls, and lets them finish at a planned stop. docs/http.md has the rules.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Node } from '../../assembly.ts'
import { isError } from '../../base/realm.ts'
import { ZmqnetError } from '../../errors.ts'
import { checkVerb, hostOf, invalid } from '../../node/host.ts'
import { bodyOf, readBody, readQuery, wantsEvents } from './call-request.ts'
import { CallResponse, type Failure } from './call-response.ts'
import { holdConnection, type PageOptions, REQUEST_MS } from './listen.ts'

export const CALL_PATH = '/call/'
const DEFAULT_BODY_BYTES = 16 * 2 ** 20
const MAX_BODY_BYTES = 2 ** 30
const MAX_OPEN_CALLS = 4096
/** For the bodies of all open calls together, unless one body may be larger. */
const MAX_HELD_BYTES = 256 * 2 ** 20
/** Responses that a stop has cut off get this time to send their error. */
const LAST_WORD_MS = 200

export interface GatewaySettings {
  readonly verbs: ReadonlySet<string>
  readonly tokenDigest: Buffer
  readonly maxBodyBytes: number
}

/** Undefined when no verb is listed. Throws INVALID_ARGUMENT. */
export function gatewaySettings(options: PageOptions): GatewaySettings | undefined {
  const { call = [], token = process.env.ZMQNET_HTTP_TOKEN, maxBody = DEFAULT_BODY_BYTES } = options
  if (!Array.isArray(call)) throw invalid(`"call" is a list of verbs such as ['embed'], not ${typeof call}`)
  if (call.length === 0) return undefined
  for (const verb of call) checkVerb('serve calls over HTTP', verb)
  if (token === undefined || token === '')
    throw invalid('Calls over HTTP need a token, also on loopback; set ZMQNET_HTTP_TOKEN to a random text')
  if (typeof token !== 'string' || !/^[!-~]+$/.test(token))
    throw invalid('The token for calls over HTTP must fit in a header: ASCII, without spaces or line breaks')
  if (!Number.isInteger(maxBody) || maxBody < 1 || maxBody > MAX_BODY_BYTES)
    throw invalid(`The limit of a body over HTTP is 1 to ${MAX_BODY_BYTES} bytes, not ${String(maxBody)}`)
  return { verbs: new Set(call), tokenDigest: digestOf(token), maxBodyBytes: maxBody }
}

/** Digests have one length, so the time of a comparison does not even tell the length of the token. */
function digestOf(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}

function verbOf(path: string): string {
  try {
    return decodeURIComponent(path.slice(CALL_PATH.length))
  } catch {
    return ''
  }
}

/** A call that was let in, until its response has left or its connection has closed. */
interface OpenCall {
  readonly request: IncomingMessage
  readonly answer: CallResponse
  readonly cancel: AbortController
  heldBytes: number
  hasBegun: boolean
}

export class Gateway {
  readonly #node: Node
  readonly #settings: GatewaySettings
  readonly #open = new Set<OpenCall>()
  readonly #onEmpty = new Set<() => void>()
  #heldBytes = 0
  #isStopping = false

  constructor(node: Node, settings: GatewaySettings) {
    this.#node = node
    this.#settings = settings
    hostOf(node).onClose({
      hasWork: () => this.#open.size > 0,
      end: (cutOff) => {
        cutOff('Calls over HTTP that were still open', this.#open.size)
        return this.close(0)
      },
    })
  }

  lists(path: string): boolean {
    return this.#settings.verbs.has(verbOf(path))
  }

  /** `url` is that of the request, without the prefix. */
  answer(url: string, request: IncomingMessage, response: ServerResponse): void {
    const [path = ''] = url.split('?', 1)
    const answer = new CallResponse(request, response)
    const refusal = this.#refusal(path, request, response)
    if (refusal !== undefined) {
      answer.fail(refusal)
      return
    }
    const call = { request, answer, cancel: new AbortController(), heldBytes: 0, hasBegun: false }
    this.#admit(call, response)
    this.#run(call, verbOf(path), url.slice(path.length)).catch((error) => answer.fail(failureOf(error)))
  }

  /** Refuses new calls, waits for the open ones, and ends the rest with an error. */
  async close(drainMs: number): Promise<void> {
    this.#isStopping = true
    if (drainMs > 0) await this.#untilEmpty(drainMs)
    const message = `The gateway "${this.#node.name}" stopped before the call ended; give it a longer "drain"`
    for (const { answer, cancel, hasBegun } of this.#open) {
      answer.fail(new ZmqnetError({ code: 'CLOSED', outcome: hasBegun ? 'unknown' : 'not-sent', message }))
      cancel.abort()
    }
    await this.#untilEmpty(LAST_WORD_MS)
    for (const { request } of this.#open) request.socket.destroy()
  }

  /** The token comes first, so that a stranger does not learn which verbs there are. */
  #refusal(path: string, request: IncomingMessage, response: ServerResponse): Failure | undefined {
    const { verbs, tokenDigest } = this.#settings
    const [, token = ''] = /^Bearer +(\S+)$/i.exec(request.headers.authorization ?? '') ?? []
    if (!timingSafeEqual(digestOf(token), tokenDigest)) {
      response.setHeader('www-authenticate', 'Bearer')
      const message = 'The token is missing or wrong; send "Authorization: Bearer" with that of the gateway'
      return { code: 'UNAUTHORIZED', message }
    }
    if (!this.lists(path)) {
      const cure = 'add the verb to "call" of serveHttp, or to --http-call of zmqnet serve'
      return { code: 'NOT_FOUND', message: `This gateway calls only ${[...verbs].join(', ')}; ${cure}` }
    }
    if (request.method !== 'POST') {
      response.setHeader('allow', 'POST')
      return { code: 'METHOD_NOT_ALLOWED', message: `A call is a POST, not a ${request.method}` }
    }
    if (this.#isStopping || hostOf(this.#node).isClosing) {
      response.setHeader('connection', 'close')
      const message = `The gateway "${this.#node.name}" is stopping; try another one`
      return { code: 'CLOSED', safeToRetry: true, message }
    }
    return this.#open.size < MAX_OPEN_CALLS ? undefined : overloaded(`${MAX_OPEN_CALLS} open calls`)
  }

  #admit(call: OpenCall, response: ServerResponse): void {
    const end = (): void => {
      if (!this.#open.delete(call)) return
      release()
      this.#heldBytes -= call.heldBytes
      call.answer.abandon()
      call.cancel.abort()
      if (this.#open.size === 0) for (const resolve of this.#onEmpty) resolve()
    }
    const release = holdConnection(call.request.socket, end)
    this.#open.add(call)
    // With a listener, the idle timeout of a server spares the connection. The call has limits of its own.
    response.on('timeout', () => undefined).once('close', end)
  }

  async #run(call: OpenCall, verb: string, search: string): Promise<void> {
    const { request, answer, cancel } = call
    const { signal } = cancel
    const isStream = wantsEvents(request)
    const { maxPause, ...query } = readQuery(search, isStream)
    const body = bodyOf(request, await this.#read(call)) as never
    signal.throwIfAborted()
    call.hasBegun = true
    if (isStream)
      await answer.events(this.#node.stream(verb, body, { ...query, maxPause, signal }), maxPause, signal)
    else answer.reply(await this.#node.call(verb, body, { ...query, signal }), maxPause)
  }

  async #read(call: OpenCall): Promise<Buffer> {
    const maxBytes = this.#settings.maxBodyBytes
    const reserve = (bytes: number): Error | undefined => {
      if (this.#heldBytes + bytes > Math.max(MAX_HELD_BYTES, maxBytes))
        return overloaded(`${this.#heldBytes} bytes in the bodies of open calls`)
      this.#heldBytes += bytes
      call.heldBytes += bytes
      return undefined
    }
    const timer = setTimeout(() => {
      const message = `The body did not arrive within ${REQUEST_MS} ms; check its Content-Length`
      call.answer.fail({ code: 'BODY_TIMEOUT', safeToRetry: true, message })
      call.cancel.abort()
    }, REQUEST_MS)
    try {
      return await readBody(call.request, { maxBytes, reserve, signal: call.cancel.signal })
    } finally {
      clearTimeout(timer)
    }
  }

  #untilEmpty(withinMs: number): Promise<void> {
    if (this.#open.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer)
        this.#onEmpty.delete(done)
        resolve()
      }
      // Longer timers overflow in Node.js and fire at once.
      const timer = setTimeout(done, Math.min(withinMs, 2 ** 31 - 1))
      this.#onEmpty.add(done)
    })
  }
}

function overloaded(what: string): ZmqnetError {
  const message = `The gateway has ${what}; try again later, or add a gateway`
  return new ZmqnetError({ code: 'OVERLOADED', message })
}

/** It looks at the name, because this bundle may have its own copy of the class. */
function failureOf(error: unknown): Failure {
  if (!(isError(error) && error.name === 'ZmqnetError'))
    return { code: 'GATEWAY_FAILED', outcome: 'unknown', message: String(error) }
  const failure = error as ZmqnetError
  if (!failure.message.includes('stream()')) return failure
  return { ...failure, message: `${failure.message}; over HTTP, send "Accept: text/event-stream"` }
}
