/**
 * The listening side of the transport: one ROUTER, its inbound connections and, in a secure transport, the
 * ZAP handler that checks their keys (zmq-zap.ts).
 *
 * The ROUTER deliberately has no monitor. libzmq writes monitor events from its I/O thread, and that thread
 * blocks when about 2000 events are unread: 767 peers that connected while the event loop was blocked stopped
 * all traffic of the process.
 */

import { statSync } from 'node:fs'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Router } from 'zeromq'
import { assert } from '../base/assert.ts'
import type { ConnectionId } from '../base/ids.ts'
import { isError } from '../base/realm.ts'
import { names } from './name-lookup.ts'
import { delay, nextTurn, performance } from './real-timers.ts'
import type { SendResult, TransportKeys, TransportListener } from './transport.ts'
import { watchDescriptors } from './zmq-descriptors.ts'
import { endpointsInRange, hostOf, isWildcard, socketPathOf, withHost } from './zmq-endpoint.ts'
import { type Inbound, InboundTable } from './zmq-inbound.ts'
import { codeOf, describeError, receiveAll } from './zmq-receive.ts'
import type { ZmqSettings } from './zmq-settings.ts'
import { keyBytes, type ZmqSockets } from './zmq-sockets.ts'
import { ZapHandler } from './zmq-zap.ts'

export interface ListeningOptions {
  readonly settings: ZmqSettings
  readonly sockets: ZmqSockets
  readonly listener: TransportListener
  readonly keys: TransportKeys | undefined
  newConnection(): ConnectionId
}

const REBIND_STEP_MS = 50

export class Listening {
  readonly #options: ListeningOptions
  readonly #inbounds: InboundTable
  #zapHandler: ZapHandler | undefined
  #router: Router | undefined
  #isListening = false
  #isClosed = false
  #endWatch: (() => void) | undefined
  #endLookup: (() => void) | undefined

  constructor(options: ListeningOptions) {
    this.#options = options
    this.#inbounds = new InboundTable({
      limit: options.settings.maxInbound,
      newConnection: options.newConnection,
      judge: (inbound, error) => this.#judge(inbound, error),
      isMember: (connection) => options.listener.isMember?.(connection) === true,
    })
  }

  async listen(endpoint: string, dialedAt?: string): Promise<string> {
    assert(!this.#isListening && !this.#isClosed, 'a transport listens once, and not after close')
    this.#isListening = true
    const bound = await this.#bindFirst(endpoint)
    this.#endWatch = watchDescriptors((text) => this.#fault(text))
    if (dialedAt !== undefined) this.#checkName(dialedAt, bound)
    // Unknown peers may have connected already, and their messages are ready. Reading starts one turn later,
    // so that the caller that waits for this address, or for the node, can finish its own turn first.
    void nextTurn().then(() => this.#read())
    return bound
  }

  get(connection: ConnectionId): Inbound | undefined {
    return this.#inbounds.get(connection)
  }

  letGo(connection: ConnectionId): void {
    this.#inbounds.letGo(connection)
  }

  send(inbound: Inbound, frames: readonly Uint8Array[], done: (result: SendResult) => void): void {
    assert(inbound.done === undefined, 'one send at a time on a connection')
    inbound.done = done
    // With a send timeout of 0, the promise is already settled, so sends to several peers never fail with
    // EBUSY.
    try {
      const message = [inbound.routingId, ...frames] as Buffer[]
      ;(this.#router as Router).send(message).then(inbound.onSent, inbound.onNotSent)
    } catch (error) {
      inbound.onNotSent(error)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#closeRouter()
    this.#zapHandler?.close()
    this.#endWatch?.()
    this.#endLookup?.()
  }

  /** Opens the ROUTER. In a secure transport, the ZAP handler is opened before it. */
  async #open(endpoint: string): Promise<Router> {
    const { keys, sockets } = this.#options
    if (keys !== undefined) {
      this.#zapHandler ??= await ZapHandler.open(sockets.context, {
        gateKey: keyBytes(keys.gate.publicKey),
        refused: (address) => {
          if (!this.#isClosed) this.#options.listener.stranger?.(address)
        },
        fault: (text) => this.#fault(text),
      })
      if (this.#isClosed) {
        this.#zapHandler.close()
        throw new Error(`Cannot listen on ${endpoint}: the transport was closed`)
      }
    }
    const router = sockets.router(endpoint.includes('['))
    this.#router = router
    return router
  }

  /** Binds the first free port. Only a single port is waited for. */
  async #bindFirst(endpoint: string): Promise<string> {
    const candidates = endpointsInRange(endpoint)
    const patienceMs = candidates.length === 1 ? this.#options.settings.rebindMs : 0
    for (const candidate of candidates.slice(0, -1)) {
      try {
        return await this.#bindAnywhere(candidate, patienceMs)
      } catch (error) {
        if (this.#isClosed || codeOf(error) !== 'EADDRINUSE') throw error
      }
    }
    return await this.#bindAnywhere(candidates.at(-1) ?? endpoint, patienceMs)
  }

  /**
   * "*" and "[::]" mean IPv4 and IPv6, or IPv4 alone on a machine without IPv6. "0.0.0.0" means IPv4 alone,
   * as in other programs: a firewall may have no rules for IPv6. Returns the endpoint that was bound.
   */
  async #bindAnywhere(endpoint: string, patienceMs: number): Promise<string> {
    if (isWildcard(endpoint) && !endpoint.startsWith('tcp://0.0.0.0:')) {
      try {
        return await this.#bind(withHost(endpoint, '::'), patienceMs)
      } catch (error) {
        if (this.#isClosed || codeOf(error) === 'EADDRINUSE') throw error
      }
    }
    return await this.#bind(endpoint, patienceMs)
  }

  /**
   * Reports a fault when the host name that peers dial leads to an address on which this node does not
   * listen.
   */
  #checkName(dialedAt: string, bound: string): void {
    const host = hostOf(dialedAt)
    if (host === undefined) return
    this.#endLookup = names.ask(host, (addresses) => {
      if (isError(addresses)) return
      const others = addresses.filter((address) => !isHeardAt(bound, address))
      if (others.length === 0) return
      this.#fault(`Peers dial ${dialedAt}, which is ${others.join(' and ')}: this node does not listen there`)
    })
  }

  async #bind(endpoint: string, patienceMs: number): Promise<string> {
    const router = await this.#open(endpoint)
    // libzmq closes sockets asynchronously: an address that this process has just released may still be in
    // use.
    const giveUpAt = performance.now() + patienceMs
    for (;;) {
      try {
        const file = fileAt(endpoint)
        // Another node may have taken the path while this one asked.
        if ((await isPathTaken(endpoint)) || fileAt(endpoint) !== file)
          throw Object.assign(new Error('another process listens there'), { code: 'EADDRINUSE' })
        // At once, and not in a later turn: a busy process that starts many nodes tries many ports.
        router.bindSync(endpoint)
        return router.lastEndpoint as string
      } catch (error) {
        const code = codeOf(error)
        const mayRetry = code === 'EADDRINUSE' && !this.#isClosed && performance.now() < giveUpAt
        if (!mayRetry) {
          this.#closeRouter()
          throw listenError(endpoint, code, error)
        }
        await delay(REBIND_STEP_MS)
      }
    }
  }

  #read(): void {
    if (this.#router === undefined) return
    void receiveAll(
      this.#router,
      (frames) => {
        const routingId = frames.shift()
        if (routingId !== undefined)
          this.#options.listener.receive(this.#inbounds.hear(routingId).connection, frames)
      },
      (text) => this.#fault(text),
    )
  }

  #closeRouter(): void {
    const router = this.#router
    this.#router = undefined
    if (router !== undefined && !router.closed) router.close()
  }

  #judge(inbound: Inbound, error: unknown): SendResult {
    const code = codeOf(error)
    if (code === 'EAGAIN') return 'full'
    this.#inbounds.forget(inbound.connection)
    if (code !== 'EHOSTUNREACH' && !this.#isClosed) {
      this.#fault(`Sending failed: ${describeError(error)}`, inbound.connection)
    }
    return 'gone'
  }

  #fault(text: string, connection?: ConnectionId): void {
    if (!this.#isClosed) this.#options.listener.fault(connection, text)
  }
}

/**
 * Whether a process listens at the path of a Unix socket: libzmq would silently take the path from a running
 * process. A file that a former process left behind is removed by libzmq, as it should be.
 */
function isPathTaken(endpoint: string): Promise<boolean> {
  const path = socketPathOf(endpoint)
  if (path === undefined) return Promise.resolve(false)
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    // EAGAIN: its backlog is full, so a process listens there.
    socket.once('error', (error) => resolve(codeOf(error) === 'EAGAIN'))
  })
}

/** Identifies the file of a Unix socket; undefined when there is none. */
function fileAt(endpoint: string): string | undefined {
  const path = socketPathOf(endpoint)
  const file = path === undefined ? undefined : statSync(path, { bigint: true, throwIfNoEntry: false })
  // libzmq would delete it.
  if (file?.isSocket() === false) throw new Error('a file is there that is not a socket; choose another path')
  // A new file may have the number of a deleted one.
  return file && `${file.ino} ${file.ctimeNs}`
}

/** Whether a socket that is bound to `bound` accepts connections to this address. */
function isHeardAt(bound: string, address: string): boolean {
  if (!isWildcard(bound)) return withHost(bound, address) === bound
  // All addresses in 127.0.0.0/8 belong to this machine.
  if (address.startsWith('127.')) return true
  const own = Object.values(networkInterfaces()).flatMap((list) => list ?? [])
  return own.some((each) => each.address === address && (each.family === 'IPv4' || bound.includes('[')))
}

function listenError(endpoint: string, code: string, cause: unknown): Error {
  const reason = code === 'EADDRINUSE' ? 'the address is in use' : describeError(cause)
  return Object.assign(new Error(`Cannot listen on ${endpoint}: ${reason}`, { cause }), { code })
}
