/**
 * The ZAP handler (ZeroMQ RFC 27), which lets only peers with the gate key complete a CURVE handshake. libzmq
 * calls it after a peer has proved that it owns its public key.
 *
 * Without a handler, libzmq accepts every peer by default, so the handler starts before the first socket
 * listens. There is one handler per context, so each secure listener has a dedicated context. Only libzmq
 * itself sends requests to the handler.
 *
 * Pending requests are bounded: there is one per open handshake, which times out after `handshakeMs`.
 */

import { type Context, Router } from 'zeromq'
import { delay, performance } from '../../event-loop/real-timers.ts'
import { describeError } from '../os/error-text.ts'
import { receiveAll } from './zmq-receive.ts'
import { closeWithWorker } from './zmq-worker.ts'

/** The ZAP domain of our listening sockets. Without a domain, libzmq does not call the handler. */
export const ZAP_DOMAIN = 'zmqnet'

const ZAP_ENDPOINT = 'inproc://zeromq.zap.01'

/**
 * Timeout and interval for retrying the bind. The previous user of a pooled context may still be closing its
 * handler.
 */
const REBIND_MS = 1000
const REBIND_STEP_MS = 2

export interface ZapOptions {
  /** The 32 bytes of the only key that is admitted. */
  readonly gateKey: Uint8Array
  /** Called with the address of each rejected peer. */
  refused(address: string): void
  fault(text: string): void
}

/** The ZAP handler of one context. */
export class ZapHandler {
  readonly #socket: Router
  readonly #options: ZapOptions

  private constructor(socket: Router, options: ZapOptions) {
    this.#socket = socket
    this.#options = options
    void receiveAll(
      socket,
      (request) => this.#answer(request),
      (text) => options.fault(text),
    )
  }

  /**
   * Binds a handler in `context`. Call this before any other socket listens there. Rejects if the context
   * already has a handler or has reached its socket limit.
   */
  static async open(context: Context, options: ZapOptions): Promise<ZapHandler> {
    // Replies never block: libzmq sets no high-water mark on a handshake's pipe, and drops obsolete replies.
    const socket = closeWithWorker(new Router({ context, linger: 0, sendTimeout: 0 }))
    const deadline = performance.now() + REBIND_MS
    for (;;) {
      try {
        socket.bindSync(ZAP_ENDPOINT)
        return new ZapHandler(socket, options)
      } catch (error) {
        if (performance.now() >= deadline) {
          socket.close()
          throw error
        }
        await delay(REBIND_STEP_MS)
      }
    }
  }

  close(): void {
    if (!this.#socket.closed) this.#socket.close()
  }

  #answer(request: readonly Buffer[]): void {
    const [routingId, delimiter, version, requestId, , address, , mechanism, key] = request
    const isAdmitted = String(mechanism) === 'CURVE' && key?.equals(this.#options.gateKey) === true
    const answer = [routingId, delimiter, version, requestId, isAdmitted ? '200' : '400', '', '', '']
    this.#socket.send(answer as (Buffer | string)[]).catch((error: unknown) => {
      this.#options.fault(`Answering a request for authentication failed: ${describeError(error)}`)
    })
    // A dual-stack socket reports IPv4 addresses with this prefix.
    if (!isAdmitted) this.#options.refused(String(address).replace(/^::ffff:/, ''))
  }
}
