/**
 * `handleUrl`: a web server in any language handles a verb. Each call is one POST.
 *
 * Each call has a connection of its own. A server may close a kept connection just when it is used again, and
 * then nobody knows whether the call ran. With a new one, a failure to connect proves that nothing ran, so
 * the call can move on. An idle connection would also block a server that has only one thread.
 */

import { once } from 'node:events'
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { connect, isIP, type Socket } from 'node:net'
import type { Node } from '../../assembly.ts'
import { isBytes } from '../../base/realm.ts'
import type { BodyValue, HandlerContext } from '../../node/api/messages.ts'
import { type Host, hostOf, invalid, KnownNames } from '../../node/host.ts'
import { replyOf } from './url-reply.ts'
import {
  besideUpload,
  checkWorker,
  failure,
  jsonOf,
  uploadOf,
  type Worker,
  type WorkerOptions,
  writeUpload,
} from './worker.ts'

const OPTIONS = new KnownNames('handleUrl()', 'concurrency maxReply onChange')
/** How often an idle or absent server is tried. */
const PROBE_MS = 500
/** A server with a full backlog drops the first packets, and TCP repeats them after 1 s and 3 s. */
const CONNECT_MS = 4000
const BYTES_TYPE = 'application/octet-stream'

/** The options of `handleUrl`. */
export interface UrlWorkerOptions extends WorkerOptions {
  /** Called at the start, and when the server begins or ceases to accept connections. `text` is for a log. */
  readonly onChange?: (isOffered: boolean, text: string) => void
}

/**
 * Posts each call of a verb to a web server, and offers the verb only while the server accepts connections.
 * Resolves after the first try to connect, also when that has failed. Rejects with INVALID_ARGUMENT.
 */
export async function handleUrl(
  node: Node<BodyValue>,
  verb: string,
  url: string | URL,
  options: UrlWorkerOptions = {},
): Promise<Worker> {
  const maxReplyBytes = checkWorker(verb, options)
  OPTIONS.checkKeys(options)
  const worker = new UrlWorker(node, { ...options, verb, url: checkUrl(url), maxReplyBytes })
  await worker.start()
  return { close: () => worker.close() }
}

/** Throws INVALID_ARGUMENT for anything but a URL of HTTP or HTTPS. */
export function checkUrl(given: string | URL): URL {
  const url = URL.canParse(String(given)) ? new URL(given) : undefined
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url
  // A password or a key may be in it.
  const shown = /[@?]/.test(String(given)) ? 'The address of the server' : `"${given}"`
  throw invalid(`${shown} is not a URL such as http://127.0.0.1:8000/embed`)
}

interface Settings extends UrlWorkerOptions {
  readonly verb: string
  readonly url: URL
  readonly maxReplyBytes: number
}

class UrlWorker {
  readonly #node: Node
  readonly #host: Host
  readonly #settings: Settings
  /** The URL for messages. Callers see them, and the rest may contain a password. */
  readonly #server: string
  readonly #closed = new AbortController()
  #isOffered: boolean | undefined
  #connections = 0
  #stopTimer: (() => void) | undefined

  constructor(node: Node, settings: Settings) {
    this.#node = node
    this.#host = hostOf(node)
    this.#settings = settings
    this.#server = `${settings.url.origin}${settings.url.pathname}`
  }

  async start(): Promise<void> {
    this.#host.onClose({ stop: () => this.#stopProbes() })
    await this.#probe()
    this.#probeLater()
  }

  close(): void {
    if (this.#isOffered && !this.#closed.signal.aborted) this.#node.unhandle(this.#settings.verb)
    this.#stopProbes()
  }

  #stopProbes(): void {
    this.#closed.abort()
    this.#stopTimer?.()
  }

  #probeLater(): void {
    if (this.#closed.signal.aborted || this.#host.isClosing) return
    const context = { verb: this.#settings.verb, from: this.#host.name, kind: 'call' } as const
    this.#stopTimer = this.#host.after(PROBE_MS, () => {
      void this.#probe()
        .catch((error: unknown) => this.#host.handlerFailed(context, error))
        .then(() => this.#probeLater())
    })
  }

  async #probe(): Promise<void> {
    // Probes would fill the backlog of a server that does one thing at a time. The next call finds out.
    if (this.#isOffered && this.#connections > 0) return
    const socket = await dial(this.#settings.url, this.#closed.signal)
    if (typeof socket === 'string') return this.#change(false, socket)
    socket.destroy()
    this.#change(true, 'accepts connections')
  }

  #change(isOffered: boolean, why: string): void {
    if (isOffered === this.#isOffered || this.#closed.signal.aborted || this.#host.isClosing) return
    const { verb, concurrency, onChange } = this.#settings
    const limit = concurrency === undefined ? {} : { concurrency }
    if (isOffered) this.#node.handle(verb, (body, context) => this.#handle(body, context), limit)
    else if (this.#isOffered) this.#node.unhandle(verb)
    this.#isOffered = isOffered
    onChange?.(isOffered, `${isOffered ? 'Offering' : 'Not offering'} "${verb}": ${this.#server} ${why}`)
  }

  async #handle(body: BodyValue, context: HandlerContext): Promise<BodyValue> {
    const { signal, isStream } = context
    // The upload is not touched before this, so that another member can still get all of it.
    const socket = await dial(this.#settings.url, signal)
    if (typeof socket === 'string') {
      signal.throwIfAborted()
      this.#change(false, socket)
      throw this.#host.refusal(`${this.#server} ${socket}`)
    }
    const hangUp = (): void => void socket.destroy()
    this.#connections += 1
    signal.addEventListener('abort', hangUp)
    socket.once('close', () => {
      this.#connections -= 1
      signal.removeEventListener('abort', hangUp)
    })
    try {
      const response = await this.#post(socket, body, context)
      const { maxReplyBytes } = this.#settings
      return await replyOf(response, { server: this.#server, maxReplyBytes, isStream, signal, hangUp })
    } catch (error) {
      hangUp()
      signal.throwIfAborted()
      throw error
    }
  }

  #post(socket: Socket, body: BodyValue, context: HandlerContext): Promise<IncomingMessage> {
    const upload = uploadOf(context)
    context.signal.throwIfAborted()
    const { url } = this.#settings
    const headers = { ...headersOf(body, context, upload !== undefined), host: url.host }
    // The socket has done TLS already.
    const options = { protocol: 'http:', method: 'POST', headers, createConnection: () => socket }
    const posting = request(url, options)
    // The server may have something to say before the first item of an upload.
    if (upload !== undefined) posting.flushHeaders()
    return new Promise((resolve, reject) => {
      posting.once('response', resolve).on('error', ({ message }) => {
        reject(failure(`${this.#server} gave no answer, and may have done the work: ${message}`))
      })
      if (upload === undefined) posting.end(isBytes(body) ? body : jsonOf(body))
      else
        writeUpload(upload, posting).catch((error: Error) => {
          reject(error)
          // The last chunk is missing then, so the server can tell that the upload is not whole.
          posting.destroy(error)
        })
    })
  }
}

function headersOf(body: BodyValue, context: HandlerContext, hasUpload: boolean): OutgoingHttpHeaders {
  return {
    connection: 'close',
    accept: `${context.isStream ? 'text/event-stream, ' : ''}application/json, */*`,
    'accept-encoding': 'identity',
    'content-type': hasUpload || isBytes(body) ? BYTES_TYPE : 'application/json',
    ...(hasUpload && body !== undefined && { 'zmqnet-body': besideUpload(body) }),
    ...(context.id !== undefined && { 'zmqnet-id': encodeURIComponent(context.id) }),
  }
}

/** A connection, or why there is none. */
async function dial(url: URL, signal: AbortSignal): Promise<Socket | string> {
  const isSecure = url.protocol === 'https:'
  const host = url.hostname.replace(/^\[|\]$/g, '')
  const address = { host, port: Number(url.port || (isSecure ? 443 : 80)) }
  const socket = isSecure
    ? (await import('node:tls')).connect({ ...address, ...(isIP(host) === 0 && { servername: host }) })
    : connect(address)
  // The request reports later errors. Until it exists, they must not end the process.
  socket.setNoDelay().on('error', () => {})
  const timer = setTimeout(() => socket.destroy(new Error(`no answer in ${CONNECT_MS} ms`)), CONNECT_MS)
  try {
    await once(socket, isSecure ? 'secureConnect' : 'connect', { signal })
    return socket
  } catch (error) {
    socket.destroy()
    const { code, message } = error as NodeJS.ErrnoException
    return code === 'ECONNREFUSED' ? 'refuses connections' : `cannot be reached: ${message || code}`
  } finally {
    clearTimeout(timer)
  }
}
