/**
 * An HTTP server that listens, and that nobody can block: a connection that stands still ends, and so does
 * the oldest one when there are too many. Those with an open call are spared; gateway.ts bounds them.
 */

import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { configError } from '../../base/config-error.ts'
import { ZmqnetError } from '../../errors.ts'
import { portFault, portOf } from '../socket-options.ts'

const DEFAULT_HOST = '127.0.0.1'
/** When there are more connections, the oldest one ends. So nobody can keep a health check out. */
const MAX_CONNECTIONS = 1024
/** A client that neither sends nor reads for this long is gone. */
const IDLE_MS = 10_000
/** For a whole request, with its body. */
export const REQUEST_MS = 60_000

/** What ends the open calls of a connection. There are several when a client sends requests ahead. */
const held = new WeakMap<Socket, Set<() => void>>()

/** How the pages of a node are served, on any server. */
export interface PageOptions {
  /** Comes before each path, such as "/zmqnet". Default: none. */
  readonly prefix?: string
  /**
   * On loopback, the live page answers only to IP addresses, `localhost` and these names, such as that of a
   * reverse proxy.
   */
  readonly allowedHosts?: readonly string[]
  /** The verbs that `POST /call/VERB` calls in the mesh, for whoever has the token. Default: none. */
  readonly call?: readonly string[]
  /** The bearer token of these calls. Default: ZMQNET_HTTP_TOKEN. `call` needs one, also on loopback. */
  readonly token?: string
  /** The largest body of such a call, in bytes. Default 16 MiB. A larger one gets the status 413. */
  readonly maxBody?: number
}

/** Where the pages of a node are served. */
export interface HttpOptions extends PageOptions {
  /** The port. Default 0: any free one, see `url`. */
  readonly port?: number
  /**
   * The address where it listens. Default "127.0.0.1". With "0.0.0.0", whoever reaches the port can read the
   * names, addresses and services of all members.
   */
  readonly host?: string
}

/** Throws ADDRESS_IN_USE, or CONFIG when it cannot listen. */
export async function listenHttp({ host = DEFAULT_HOST, port: given }: HttpOptions): Promise<Server> {
  const port = portOf(given ?? 0)
  if (port === undefined) throw configError(`Cannot serve HTTP with this "port": ${portFault(given)}`)
  const server = createServer()
  server.setTimeout(IDLE_MS)
  server.headersTimeout = IDLE_MS
  server.requestTimeout = REQUEST_MS
  limitConnections(server)
  try {
    server.listen({ host, port, backlog: MAX_CONNECTIONS })
    await once(server, 'listening')
    return server
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    const isTaken = code === 'EADDRINUSE'
    const why = isTaken ? 'the port is in use; choose another one' : message
    throw new ZmqnetError({
      code: isTaken ? 'ADDRESS_IN_USE' : 'CONFIG',
      message: `Cannot serve HTTP at ${host}:${port}: ${why}`,
      cause,
    })
  }
}

/** Until the node serves its pages, the process lives and is not ready. Returns a function that ends this. */
export function answerWhileStarting(server: Server): () => void {
  const answer: RequestListener = ({ url = '' }, response) => {
    const isLive = url.split('?', 1)[0] === '/livez'
    response.writeHead(isLive ? 200 : 503, {
      'content-type': 'text/plain; charset=utf-8',
      connection: 'close',
    })
    response.end(isLive ? 'ok\n' : 'it is starting\n')
  }
  server.on('request', answer)
  return () => server.off('request', answer)
}

/** Keeps a connection from making room for newer ones. Returns a function that ends this. */
export function holdConnection(socket: Socket, onClose: () => void): () => void {
  const ends = held.get(socket) ?? new Set()
  if (!held.has(socket)) {
    held.set(socket, ends)
    socket.once('close', () => {
      for (const end of ends) end()
    })
  }
  ends.add(onClose)
  return () => ends.delete(onClose)
}

function limitConnections(server: Server): void {
  const open = new Set<Socket>()
  server.on('connection', (socket) => {
    open.add(socket)
    socket.on('close', () => open.delete(socket))
    if (open.size <= MAX_CONNECTIONS) return
    const others = [...open].filter((each) => !held.get(each)?.size)
    if (others.length > MAX_CONNECTIONS) others[0]?.destroy()
  })
}
