/**
 * Writes the response to a gateway request: a reply, an error whose status reflects the outcome, or
 * server-sent events (HTML Living Standard, section 9.2). A client that stops reading is timed out.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { merged } from '../../../base/merged.ts'
import { isBytes } from '../../../base/realm.ts'
import { ZmqnetError } from '../../../errors.ts'
import { printJson } from '../json.ts'

/** Interval of keep-alive comments in event streams. Proxies close a response idle for 30 or 60 s. */
const KEEP_ALIVE_MS = 15_000
/** Time a client gets to read an error response before it is disconnected. */
const LINGER_MS = 10_000
const HEADERS = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }
const EVENT_HEADERS = {
  ...HEADERS,
  'content-type': 'text/event-stream; charset=utf-8',
  // Otherwise nginx holds back events until its buffer is full.
  'x-accel-buffering': 'no',
}

/** The body of an error response. `code` is a ZmqnetError code or an HTTP-only code. */
export interface Failure
  extends Partial<Pick<ZmqnetError, 'outcome' | 'safeToRetry' | 'peer' | 'remote' | 'issues'>> {
  readonly code: string
  readonly message: string
}

const STATUS_BY_CODE: Readonly<Record<string, number>> = {
  INVALID_ARGUMENT: 400,
  INVALID_BODY: 400,
  UNAUTHORIZED: 401,
  NOT_FOUND: 404,
  METHOD_NOT_ALLOWED: 405,
  BODY_TIMEOUT: 408,
  TOO_LARGE: 413,
}

function statusOf({ code, outcome = 'not-sent' }: Failure): number {
  if (code === 'HANDLER_FAILED' || outcome === 'handled') return 500
  if (outcome === 'unknown' || outcome === 'delivered') return 504
  return STATUS_BY_CODE[code] ?? 503
}

/** Returns the `status` of a handler's error if it is 4xx. Other statuses are reserved for outcomes. */
export function clientErrorOf({ remote }: Failure): number | undefined {
  const status = remote?.status
  return typeof status === 'number' && Number.isInteger(status) && status >= 400 && status <= 499
    ? status
    : undefined
}

function failureJson(failure: Failure, bigints: boolean): string {
  const { code, message, outcome = 'not-sent', safeToRetry = false, peer, remote, issues } = failure
  return jsonLine(
    {
      code,
      message,
      outcome,
      safeToRetry,
      ...(peer && { peer }),
      ...(remote && { remote }),
      ...(issues && { issues }),
    },
    bigints,
  )
}

/** Returns one-line JSON. Also escapes Unicode line separators, at which Python, for one, splits lines. */
function jsonLine(value: unknown, bigints: boolean): string {
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  return printJson(value, bigints).replace(/[\u0085\u2028\u2029]/g, escaped)
}

export class GatewayResponseWriter {
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #bigints: boolean
  /** The keep-alive interval while streaming events, then the timeout for the client to finish reading. */
  #timer: NodeJS.Timeout | undefined
  #isFinished = false

  constructor(request: IncomingMessage, response: ServerResponse, bigints: boolean) {
    this.#bigints = bigints
    this.#request = request
    this.#response = response
    response.once('close', () => this.abandon())
  }

  /** Stops all further writes and clears the timer. Called when the response ends or is closed. */
  abandon(): void {
    this.#isFinished = true
    clearTimeout(this.#timer)
  }

  reply(value: unknown, maxPauseMs: number, status = 200): void {
    if (this.#isFinished) return
    if (isBytes(value)) this.#writeBody(status, 'application/octet-stream', value)
    else this.#writeBody(status, 'application/json', `${jsonLine(value, this.#bigints)}\n`)
    this.#end(maxPauseMs)
  }

  /** Streams `items` as events. Headers wait for the first write, so an early error can set the status. */
  async events(items: AsyncIterable<unknown>, maxPauseMs: number, signal: AbortSignal): Promise<void> {
    const response = this.#response
    this.#timer = setInterval(() => response.writableNeedDrain || this.#writeEvent(':\n\n'), KEEP_ALIVE_MS)
    for await (const item of items) {
      if (this.#isFinished) return
      if (!this.#writeEvent(`data: ${jsonLine(item, this.#bigints)}\n\n`))
        await this.#waitForDrain(maxPauseMs, signal)
    }
    if (this.#isFinished) return
    this.#writeEvent('event: end\ndata: null\n\n')
    this.#end(maxPauseMs)
  }

  /** Sends an error response, or an error event mid-stream. No-op if the response has finished. */
  fail(failure: Failure, status = statusOf(failure)): void {
    if (this.#isFinished) return
    const text = failureJson(failure, this.#bigints)
    if (this.#response.headersSent) this.#writeEvent(`event: error\ndata: ${text}\n\n`)
    else this.#writeBody(status, 'application/json', `${text}\n`)
    this.#end(LINGER_MS)
  }

  #writeBody(status: number, type: string, body: string | Uint8Array): void {
    const headers = merged(HEADERS, { 'content-type': type, 'content-length': Buffer.byteLength(body) })
    this.#response.writeHead(status, headers).write(body)
  }

  #writeEvent(text: string): boolean {
    if (!this.#response.headersSent) this.#response.writeHead(200, EVENT_HEADERS)
    return this.#response.write(text)
  }

  #waitForDrain(maxPauseMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    return new Promise((resolve, reject) => {
      const settle = (error?: unknown): void => {
        clearTimeout(timer)
        signal.removeEventListener('abort', onAbort)
        this.#response.off('drain', settle)
        if (error === undefined) resolve()
        else reject(error)
      }
      const onAbort = (): void => settle(signal.reason)
      const timer = setTimeout(() => {
        const message = `The client took nothing for ${maxPauseMs} ms; allow more with "maxPause"`
        settle(new ZmqnetError({ code: 'TIMEOUT', outcome: 'unknown', message }))
      }, maxPauseMs)
      signal.addEventListener('abort', onAbort)
      this.#response.on('drain', settle)
    })
  }

  /**
   * Ends the response after discarding any unread request body. Many clients read only after they finish
   * sending, and would otherwise see a broken pipe instead of the error.
   */
  #end(withinMs: number): void {
    this.abandon()
    this.#timer = setTimeout(() => this.#request.socket.destroy(), withinMs).unref()
    if (this.#request.complete) this.#response.end()
    else this.#request.once('end', () => this.#response.end()).resume()
  }
}
