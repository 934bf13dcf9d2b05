/**
 * The client-side state of one etcd member: its connection and login, last response and last error. Only
 * responses that required a quorum count, because a member in a minority can still serve other requests.
 *
 * A slow etcd and a connection that a NAT has dropped look the same. To distinguish them, a second connection
 * is dialed in parallel, and whichever responds first is used.
 */

import type { IRangeResponse, IResponseHeader } from 'etcd3'
import { REAL_TIME } from '../../node/facades/async.ts'
import { EtcdConnection, loadEtcd3, type Methods, type Stream } from './connection.ts'
import { classifyError, EtcdError } from './failures.ts'
import type { KeyLayout } from './keys.ts'
import type { Settings } from './options.ts'
import { probeTcp, type Slot } from './tcp-probe.ts'

/** Probe timeout. Short, so that a probe that etcd has lost does not delay the next one for long. */
const PROBE_MS = 3000
/** Response timeout before dialing a second connection. A default lock survives an outage of about 4 s. */
const REDIAL_MS = 1000
/** Login timeout. Long, because etcd's password hashing is deliberately slow. */
const LOGIN_MS = 10_000

/** A connection, and the slot for a request on it. */
interface Route {
  readonly connection: EtcdConnection
  readonly slot: Slot
}

export class EtcdMember {
  readonly address: string
  /** The error of the last failed request. Cleared by the next success. */
  lastError: EtcdError | undefined
  answeredMs = Number.NEGATIVE_INFINITY
  /** The Raft term of the last response. */
  term = 0
  /** The cluster id that the member reported on the current connection. */
  clusterId: string | undefined
  readonly #settings: Settings
  readonly #keys: KeyLayout
  #connection: EtcdConnection | undefined
  #probe: Slot | undefined
  #dial: Slot | undefined
  /** When to dial a second connection, unless the current one responds first. */
  #redialAtMs: number | undefined
  #isClosed = false

  constructor(address: string, settings: Settings, keys: KeyLayout) {
    this.address = address
    this.#settings = settings
    this.#keys = keys
  }

  /** The connection for new requests. */
  get connection(): EtcdConnection | undefined {
    return this.#connection
  }

  get isConnected(): boolean {
    return this.#connection?.isReady === true
  }

  /** Rejects with an EtcdError. Call only after the member has responded to a probe. */
  async send<Name extends keyof Methods>(
    name: Name,
    request: Methods[Name][0],
    slot: Slot,
  ): Promise<Methods[Name][1]> {
    return await this.#request(name, request, { connection: this.#requireConnection(), slot })
  }

  /** Reads the head key: linearizably by default, or at a past revision. */
  readHead(slot: Slot, revision = 0): Promise<IRangeResponse> {
    return this.send('range', { key: this.#keys.head, revision }, slot)
  }

  watch(): Stream {
    return this.#requireConnection().watch()
  }

  /** Classifies an error text. `hasToken` is true if the request carried an auth token. */
  classifyError(text: string, hasToken = this.#connection?.hasToken === true): EtcdError {
    const hasUser = this.#settings.user !== undefined
    const error = classifyError(text, { address: this.address, prefix: this.#keys.prefix, hasUser, hasToken })
    if (error.kind === 'token' && this.#connection !== undefined) this.#connection.needsLogin = true
    return error
  }

  /** Records an error against the member, unless `connection` has since been replaced. */
  blame(connection: EtcdConnection | undefined, error: EtcdError): void {
    if (connection === this.#connection) this.lastError = error
  }

  /** Connects, logs in and reads, unless already in progress. Calls `done` after each such attempt. */
  probe(done: () => void): void {
    if (!this.isConnected) this.#disconnect()
    const connection = this.#connection
    this.#redialAtMs ??= performance.now() + REDIAL_MS
    const needsAnother = connection === undefined || performance.now() >= this.#redialAtMs
    if (needsAnother && this.#dial === undefined) void this.#replace().then(done)
    if (connection === undefined || this.#probe !== undefined) return
    this.#probe = { interrupt: undefined }
    this.#verify({ connection, slot: this.#probe })
      .catch((error) => this.blame(connection, toEtcdError(error)))
      .finally(() => {
        this.#probe = undefined
        if (!this.isConnected) this.#disconnect()
        done()
      })
  }

  close(): void {
    this.#isClosed = true
    this.#dial?.interrupt?.(closed())
    this.#disconnect()
  }

  #request<Name extends keyof Methods>(
    name: Name,
    request: Methods[Name][0],
    { connection, slot }: Route,
  ): Promise<Methods[Name][1]> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) return reject(closed())
      const { hasToken } = connection
      const call = connection.send(name, request, (error, reply) => {
        if (slot.interrupt !== interrupt) return
        slot.interrupt = undefined
        if (connection === this.#connection) this.#redialAtMs = undefined
        if (reply === undefined) return reject(this.classifyError(error?.details ?? '', hasToken))
        if (name !== 'authenticate') this.#recordResponse(connection, reply.header)
        resolve(reply)
      })
      const interrupt = (error: EtcdError): void => {
        slot.interrupt = undefined
        call.cancel()
        reject(error)
      }
      slot.interrupt = interrupt
    })
  }

  /** Dials a new connection and switches to it, unless the current one responds first. Never rejects. */
  async #replace(): Promise<void> {
    const slot: Slot = { interrupt: undefined }
    const { answeredMs } = this
    const isObsolete = (): boolean => this.#isClosed || (this.isConnected && this.answeredMs > answeredMs)
    this.#dial = slot
    this.#redialAtMs = undefined
    let connection: EtcdConnection | undefined
    try {
      connection = await this.#connect(slot)
      if (isObsolete()) return
      const { header } = await this.#verify({ connection, slot })
      if (isObsolete()) return
      this.#disconnect()
      this.#connection = connection
      this.#recordResponse(connection, header)
    } catch (error) {
      // The current connection may just be slow, so treat any error of the new one as transient.
      const failure = toEtcdError(error)
      if (!isObsolete())
        this.lastError = this.isConnected ? new EtcdError('untouched', failure.message) : failure
      // Keep the connection if there is no other, or every probe of a leaderless member would redial.
      if (!this.#isClosed && connection?.isReady === true) this.#connection ??= connection
    } finally {
      this.#dial = undefined
      if (connection !== this.#connection) connection?.retire()
    }
  }

  async #verify(route: Route): Promise<IRangeResponse> {
    const { connection, slot } = route
    const { user } = this.#settings
    if (user !== undefined && connection.needsLogin)
      connection.useToken(await this.#withTimeout(LOGIN_MS, slot, this.#login(user, route)))
    return this.#withTimeout(PROBE_MS, slot, this.#request('range', { key: this.#keys.head }, route))
  }

  async #connect(slot: Slot): Promise<EtcdConnection> {
    const etcd3 = await loadEtcd3()
    if (this.#isClosed) throw closed()
    const tls = this.#settings.tls?.read()
    const reloadError = this.#settings.tls?.reloadError
    await this.#withTimeout(PROBE_MS, slot, probeTcp(this.address, tls, slot)).catch((error: unknown) => {
      if (reloadError === undefined || !(error instanceof EtcdError) || error.kind !== 'tls') throw error
      throw new EtcdError('tls', `${error.message}, whose present files cannot be used (${reloadError})`)
    })
    return EtcdConnection.open(etcd3, this.address, tls)
  }

  /** Retires the connection, or gRPC would keep dialing a dead host. In-flight requests continue. */
  #disconnect(): void {
    this.#probe?.interrupt?.(closed())
    this.#connection?.retire()
    this.#redialAtMs = undefined
    this.#connection = undefined
    this.clusterId = undefined
  }

  async #login(user: Methods['authenticate'][0], route: Route): Promise<string | undefined> {
    try {
      return (await this.#request('authenticate', user, route)).token
    } catch (error) {
      // Lets operators give the nodes credentials before enabling authentication in etcd.
      if (String(error).includes('authentication is not enabled')) return undefined
      throw error
    }
  }

  #withTimeout<Result>(ms: number, slot: Slot, request: Promise<Result>): Promise<Result> {
    const interrupt = () => slot.interrupt?.(new EtcdError('unsure', `${this.address} does not answer`))
    return request.finally(REAL_TIME.after(ms, interrupt))
  }

  #recordResponse(connection: EtcdConnection, { raft_term, cluster_id }: IResponseHeader): void {
    connection.silentTicks = 0
    if (connection !== this.#connection) return
    this.lastError = undefined
    this.answeredMs = performance.now()
    this.term = Number(raft_term)
    this.clusterId = cluster_id
  }

  #requireConnection(): EtcdConnection {
    if (this.#connection === undefined || this.#isClosed) throw closed()
    return this.#connection
  }
}

function toEtcdError(error: unknown): EtcdError {
  return error instanceof EtcdError ? error : new EtcdError('refused', `etcd3 failed (${error})`)
}

export function closed(): EtcdError {
  return new EtcdError('unsure', 'the connection to etcd is closed')
}
