/**
 * Shows a node and its mesh over HTTP: health for orchestrators, metrics for Prometheus, and a live page for
 * people. It only reads. Whatever its clients do, the mesh does not notice: answers are made once for all of
 * them, and a connection that stands still is closed.
 */

import { type IncomingMessage, Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Node } from '../../assembly.ts'
import { hostOf } from '../../node/host.ts'
import { type HttpOptions, listenHttp } from './listen.ts'
import { MeshView } from './mesh-view.ts'
import { PAGE } from './page.js'

export type { HttpOptions } from './listen.ts'

/** Whether the node can make calls is known at once, unless its event loop is blocked. */
const SELF_CALL = { timeout: 1000, retries: 0 }
const TEXT = 'text/plain; charset=utf-8'

/** Serves the pages of a node. */
export interface HttpServer {
  /** Where it listens, such as "http://127.0.0.1:9100". */
  readonly url: string
  /** Stops it. It also stops when the node closes. */
  close(): Promise<void>
}

interface Answer {
  readonly status?: number
  readonly type?: string
  readonly body: string | Buffer
}

/**
 * Serves `/livez`, `/readyz`, `/metrics` and the live page `/` of a node. Instead of the options, it also
 * takes a server that listens already. Throws ADDRESS_IN_USE, or CONFIG when it cannot listen.
 */
export async function serveHttp(node: Node, options: HttpOptions | Server = {}): Promise<HttpServer> {
  const server = options instanceof Server ? options : await listenHttp(options)
  const answers = new Answers(node)
  server.on('request', (request, response) => void answers.answer(request, response))
  const { address, family, port: bound } = server.address() as AddressInfo
  const close = async (): Promise<void> => {
    server.closeAllConnections()
    if (server.listening) await new Promise((resolve) => server.close(resolve))
  }
  // It ends when the node has closed.
  void answers.view.follow().then(close)
  return { url: `http://${family === 'IPv6' ? `[${address}]` : address}:${bound}`, close }
}

/** Answers the requests for one node. */
class Answers {
  readonly view: MeshView
  readonly #node: Node
  #metrics: Promise<() => Promise<string>> | undefined

  constructor(node: Node) {
    this.#node = node
    this.view = new MeshView(node)
  }

  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const {
      status = 200,
      type = TEXT,
      body,
    } = await this.#find(request).catch(
      (error: Error): Answer => ({ status: 500, body: `${error.message}\n` }),
    )
    response.writeHead(status, {
      'content-type': type,
      'content-length': Buffer.byteLength(body),
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'content-security-policy':
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; " +
        "img-src data:; connect-src 'self'; frame-ancestors 'none'",
      // A viewer keeps no connection between two requests, so there is room for all.
      connection: 'close',
    })
    response.end(request.method === 'HEAD' ? undefined : body)
  }

  async #find({ method, url = '/' }: IncomingMessage): Promise<Answer> {
    if (method !== 'GET' && method !== 'HEAD') return { status: 405, body: 'Use GET\n' }
    const [path, query] = url.split('?', 2)
    switch (path) {
      case '/':
        return { type: 'text/html; charset=utf-8', body: PAGE }
      case '/mesh.json':
        return { type: 'application/json', body: await this.view.json() }
      case '/livez':
        return { body: 'ok\n' }
      case '/readyz':
        return await this.#ready(new URLSearchParams(query).get('peers') ?? '0')
      case '/metrics':
        return await this.#measure()
      default:
        return { status: 404, body: 'There are /, /livez, /readyz, /metrics and /mesh.json\n' }
    }
  }

  /** Ready: the node is in the mesh, sees enough peers, and others offer what it needs. */
  async #ready(wanted: string): Promise<Answer> {
    if (!/^\d{1,4}$/.test(wanted)) return { status: 400, body: '"peers" is a number, such as ?peers=2\n' }
    const node = this.#node
    const peers = node.peers().filter(({ state, link }) => state === 'alive' && link === 'open').length
    const faults = node
      .services()
      .filter(({ missing, neededBy }) => missing !== undefined && neededBy.includes(node.name))
      .map(({ verb, missing }) => `"${verb}" is missing: ${missing}`)
    if (peers < Number(wanted)) faults.push(`it sees ${peers} peers, and ${wanted} are wanted`)
    if (hostOf(node).isClosing) return { status: 503, body: `"${node.name}" is closing or closed\n` }
    // Fails when another process has its name.
    await node
      .call('zmqnet.echo', undefined, { to: node.name, ...SELF_CALL })
      .catch((error: Error) => faults.push(error.message))
    if (faults.length === 0) return { body: 'ok\n' }
    return { status: 503, body: `${faults.join('\n')}\n` }
  }

  async #measure(): Promise<Answer> {
    this.#metrics ??= import('./metrics.ts').then(({ createMetrics }) => createMetrics(this.#node))
    try {
      const measure = await this.#metrics
      return { type: 'text/plain; version=0.0.4; charset=utf-8', body: await measure() }
    } catch (error) {
      this.#metrics = undefined
      throw error
    }
  }
}
