/**
 * A simulated connection between the process that dialed it and the process that accepted it. It has one
 * stream per direction, and each side closes independently. Its owners, socket.ts and transport.ts, receive
 * its events through `ConnectionSide`.
 *
 * Data that arrives at a closed side is lost. Data that a side sent before closing still arrives, unless that
 * side had unread input, in which case the operating system resets the connection.
 */

import type { SimProcess } from '../time/process.ts'
import { Keepalive } from './keepalive.ts'
import { type Packet, SimStream, type StreamDeps, type StreamEnds } from './stream.ts'

/** The owner of one side of a connection, which receives that side's events. */
export interface ConnectionSide {
  readonly process: SimProcess
  /** Called when a message arrives, in an event-loop turn of the owner's process. */
  deliver(frames: Buffer[]): void
  /**
   * Called when the peer has closed or is unresponsive. Runs as I/O thread work, not as an event-loop turn.
   */
  ended(): void
  /** Called when the peer has read bytes, which frees buffer capacity. */
  drained(): void
}

/** Receives lost messages, for the trace. */
export interface ConnectionObserver {
  lost(from: SimProcess, to: SimProcess, packet: Packet, why: string): void
}

/** One side of a connection, with its outgoing stream. */
interface End {
  readonly side: ConnectionSide
  readonly outgoing: SimStream
  readonly keepalive: Keepalive
  open: boolean
}

/** An established connection. */
export class SimConnection {
  readonly #dialer: End
  readonly #acceptor: End

  constructor(
    world: StreamDeps,
    observer: ConnectionObserver,
    dialer: ConnectionSide,
    acceptor: ConnectionSide,
  ) {
    const open = (local: ConnectionSide, remote: ConnectionSide): End => {
      const ends: StreamEnds = {
        from: local.process,
        to: remote.process,
        deliver: (frames) => remote.deliver(frames),
        lost: (packet, why) => observer.lost(local.process, remote.process, packet, why),
        ended: () => this.#notifyEnded(this.#opposite(end), 'closed'),
        drained: () => local.drained(),
      }
      const keepalive = new Keepalive(world, local.process, remote.process, () =>
        this.#notifyEnded(end, 'silent'),
      )
      const end: End = { side: local, outgoing: new SimStream(world, ends), keepalive, open: true }
      return end
    }
    this.#dialer = open(dialer, acceptor)
    this.#acceptor = open(acceptor, dialer)
  }

  get dialerHost(): string {
    return this.#dialer.side.process.host
  }

  get toAcceptor(): SimStream {
    return this.#dialer.outgoing
  }

  get toDialer(): SimStream {
    return this.#acceptor.outgoing
  }

  /** Whether both sides are closed. */
  get over(): boolean {
    return !this.#dialer.open && !this.#acceptor.open
  }

  /** Closes the dialing side, on purpose or because its process died. */
  closeDialer(): void {
    this.#close(this.#dialer, true)
  }

  /** Closes the accepting side, on purpose or because its process died. */
  closeAcceptor(): void {
    this.#close(this.#acceptor, true)
  }

  /** Makes the connection half-open if `host` dialed it. */
  forget(host: string): void {
    if (this.#dialer.side.process.host !== host) return
    this.toAcceptor.forget()
    this.toDialer.forget()
  }

  /** Call this when a direction was cut or healed. */
  pathChanged(): void {
    for (const end of [this.#dialer, this.#acceptor]) {
      end.outgoing.pathChanged()
      end.keepalive.check()
    }
  }

  /**
   * Closes one side and notifies its owner. If the peer closed the connection, messages that have already
   * arrived are still delivered.
   */
  #notifyEnded(end: End, cause: 'closed' | 'silent'): void {
    if (!end.open) return
    this.#close(end, cause !== 'closed')
    end.side.ended()
  }

  #opposite(end: End): End {
    return end === this.#dialer ? this.#acceptor : this.#dialer
  }

  #close(end: End, dropsIncoming: boolean): void {
    if (!end.open) return
    const other = this.#opposite(end)
    end.open = false
    end.keepalive.stop()
    const hasUnread = dropsIncoming && other.outgoing.inFlightBytes > 0
    if (dropsIncoming) other.outgoing.break()
    if (hasUnread) end.outgoing.reset()
    else end.outgoing.end()
  }
}
