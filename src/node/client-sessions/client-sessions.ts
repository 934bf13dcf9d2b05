/**
 * Tracks the presence of each client incarnation at a node (H1 to H3 in ../README.md), as one source of truth
 * for all features. A node cannot dial a client, and detects a closed connection only by sending on it. It
 * therefore sends heartbeats to a quiet client that has pending calls or session listeners.
 */

import { TimerTask } from '../../base/deadlines.ts'
import type { Presence } from '../../core/inbound.ts'
import type { RemoteCaller } from '../../core/rpc/responder.ts'
import type { Push } from '../../core/wire/messages.ts'
import type { CoreDriver } from '../runtime/driver.ts'
import { ReorderBuffer } from './reorder-buffer.ts'

const CHECK_MS = 500
/** A client that has not reconnected within this time is `gone`. */
const RECONNECT_GRACE_MS = 3000

export type ClientState = Presence | 'gone'

export class ClientSession {
  state: ClientState = 'there'
  /** Runs the client's ordered requests in sequence (H5). */
  readonly reorderBuffer = new ReorderBuffer()
  readonly listeners = new Set<(state: ClientState) => void>()
  /** Returns true if the push was queued. It is lost if the connection ends before it arrives. */
  readonly push: (message: Push) => boolean

  constructor(push: (message: Push) => boolean) {
    this.push = push
  }

  /** True if nothing should wait for the client. It may still come back. */
  get isGone(): boolean {
    return this.state !== 'there' && this.state !== 'disconnected'
  }

  /** Returns a function that removes the listener. */
  onChange(listener: (state: ClientState) => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }
}

export class ClientSessions {
  readonly #driver: CoreDriver
  readonly #sessions = new WeakMap<RemoteCaller, ClientSession>()
  /** The awake time at which each client that is `there` or `disconnected` last had a connection. */
  readonly #connectedAt = new Map<RemoteCaller, number>()
  readonly #check = new TimerTask(() => this.#checkAll())

  constructor(driver: CoreDriver) {
    this.#driver = driver
  }

  /** Returns the caller's session, creating it if needed. A member's session never changes state. */
  of(caller: RemoteCaller): ClientSession {
    const session = this.#sessions.get(caller) ?? new ClientSession((push) => this.#push(caller, push))
    this.#sessions.set(caller, session)
    return session
  }

  change(caller: RemoteCaller, state: ClientState): void {
    const driver = this.#driver
    const session = this.of(caller)
    session.state = state
    if (session.isGone) this.#connectedAt.delete(caller)
    else if (state === 'there') {
      if (this.#connectedAt.size === 0) driver.schedule(this.#check, driver.now + CHECK_MS)
      this.#connectedAt.set(caller, driver.awake.now)
    }
    for (const listener of session.listeners) listener(state)
    // As with members, being unresponsive is not enough to end a call (V12).
    if (!session.isGone || state === 'silent') return
    driver.core.inbound.responder.orphan(caller)
    driver.afterCommand()
  }

  #push({ isClient, connection }: RemoteCaller, push: Push): boolean {
    return isClient && connection !== undefined && this.#driver.core.transfers.send(connection, push)
  }

  #checkAll(): void {
    const driver = this.#driver
    const { now, core } = driver
    const awakeAt = driver.awake.now
    for (const [caller, connectedAt] of this.#connectedAt) {
      const { connection, pending } = caller
      if (connection === undefined) {
        if (awakeAt - connectedAt >= RECONNECT_GRACE_MS) this.change(caller, 'gone')
        continue
      }
      this.#connectedAt.set(caller, awakeAt)
      if (pending.size > 0 || this.of(caller).listeners.size > 0) core.probeClient(now - CHECK_MS, connection)
    }
    if (this.#connectedAt.size > 0) driver.schedule(this.#check, now + CHECK_MS)
    driver.afterCommand()
  }
}
