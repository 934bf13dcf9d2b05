/**
 * One member of etcd as we know it: its login, when it last answered, and why it last failed. Only answers
 * that needed a quorum count, because a member in a minority can still give others.
 */

import type { IRangeResponse, IResponseHeader } from 'etcd3'
import { REAL_TIME } from '../../node/host.ts'
import { Connection, loadEtcd3, type Methods, type Stream } from './connection.ts'
import { Fault, faultOf } from './faults.ts'
import type { Keys } from './keys.ts'
import { knock, type Slot } from './knock.ts'
import type { Settings } from './options.ts'

/** A probe that etcd has lost must not keep the next one back for long. */
const PROBE_MS = 3000
/** A login is slow on purpose: etcd hashes the password. */
const LOGIN_MS = 10_000

export class Host {
  readonly address: string
  /** Why its last request failed, until one succeeds. */
  fault: Fault | undefined
  answeredMs = Number.NEGATIVE_INFINITY
  /** The ticks of the cluster that it has kept requests waiting since its last answer. */
  silentTicks = 0
  /** The election that its last answer came from. */
  term = 0
  /** The cluster that it belongs to, as it has said on this connection. */
  clusterId: string | undefined
  readonly #settings: Settings
  readonly #keys: Keys
  #connection: Connection | undefined
  #needsLogin = true
  #hasToken = false
  #probe: Slot | undefined
  #isClosed = false

  constructor(address: string, settings: Settings, keys: Keys) {
    this.address = address
    this.#settings = settings
    this.#keys = keys
  }

  get isConnected(): boolean {
    return this.#connection?.isReady === true
  }

  /** Rejects with a Fault. The host must have answered a probe before. */
  send<Name extends keyof Methods>(
    name: Name,
    request: Methods[Name][0],
    slot: Slot,
  ): Promise<Methods[Name][1]> {
    return new Promise((resolve, reject) => {
      const hasToken = this.#hasToken
      const call = this.#open().send(name, request, (error, reply) => {
        if (slot.interrupt !== interrupt) return
        slot.interrupt = undefined
        if (reply === undefined) return reject(this.faultOf(error?.details ?? '', hasToken))
        if (name !== 'authenticate') this.#answered(reply.header)
        resolve(reply)
      })
      const interrupt = (fault: Fault): void => {
        slot.interrupt = undefined
        call.cancel()
        reject(fault)
      }
      slot.interrupt = interrupt
    })
  }

  /** A linearizable read of the head key, or one at a past revision. */
  readHead(slot: Slot, revision = 0): Promise<IRangeResponse> {
    return this.send('range', { key: this.#keys.head, revision }, slot)
  }

  watch(): Stream {
    return this.#open().watch()
  }

  /** `hasToken`: whether the request was sent with a login. */
  faultOf(text: string, hasToken = this.#hasToken): Fault {
    const hasUser = this.#settings.user !== undefined
    const fault = faultOf(text, { address: this.address, prefix: this.#keys.prefix, hasUser, hasToken })
    if (fault.kind === 'token') this.#needsLogin = true
    return fault
  }

  /** Connects, logs in and reads, unless a probe is under way. The result is in the fields at `done`. */
  probe(done: () => void): void {
    if (this.#probe !== undefined) return
    const slot: Slot = { interrupt: undefined }
    this.#probe = slot
    this.#tryOut(slot)
      .catch((error) => {
        this.fault = error instanceof Fault ? error : new Fault('refused', `etcd3 failed (${error})`)
      })
      .finally(() => {
        this.#probe = undefined
        if (!this.isConnected) this.#disconnect()
        done()
      })
  }

  close(): void {
    this.#isClosed = true
    this.#probe?.interrupt?.(closed())
    this.#disconnect()
  }

  async #tryOut(slot: Slot): Promise<void> {
    if (!this.isConnected) await this.#connect(slot)
    const { user } = this.#settings
    if (user !== undefined && this.#needsLogin) {
      const token = await this.#within(LOGIN_MS, slot, this.#login(user, slot))
      this.#open().useToken(token)
      this.#hasToken = token !== undefined
      this.#needsLogin = false
    }
    await this.#within(PROBE_MS, slot, this.readHead(slot))
  }

  async #connect(slot: Slot): Promise<void> {
    this.#disconnect()
    const etcd3 = await loadEtcd3()
    if (this.#isClosed) throw closed()
    const tls = this.#settings.tls?.read()
    const stale = this.#settings.tls?.fault
    await this.#within(PROBE_MS, slot, knock(this.address, tls, slot)).catch((error: unknown) => {
      if (stale === undefined || !(error instanceof Fault) || error.kind !== 'tls') throw error
      throw new Fault('tls', `${error.message}, whose present files cannot be used (${stale})`)
    })
    this.#connection = await Connection.open(etcd3, this.address, tls)
    this.#needsLogin = true
    this.#hasToken = false
  }

  /** Requests that have left go on. Without this, gRPC would keep dialing a host that is gone. */
  #disconnect(): void {
    this.#connection?.close()
    this.#connection = undefined
    this.clusterId = undefined
  }

  async #login(user: Methods['authenticate'][0], slot: Slot): Promise<string | undefined> {
    try {
      return (await this.send('authenticate', user, slot)).token
    } catch (error) {
      // So the nodes can get their credentials before etcd demands them.
      if (String(error).includes('authentication is not enabled')) return undefined
      throw error
    }
  }

  #within<Result>(ms: number, slot: Slot, request: Promise<Result>): Promise<Result> {
    const interrupt = () => slot.interrupt?.(new Fault('unsure', `${this.address} does not answer`))
    return request.finally(REAL_TIME.after(ms, interrupt))
  }

  #answered({ raft_term, cluster_id }: IResponseHeader): void {
    this.fault = undefined
    this.answeredMs = performance.now()
    this.silentTicks = 0
    this.term = Number(raft_term)
    this.clusterId = cluster_id
  }

  #open(): Connection {
    if (this.#connection === undefined || this.#isClosed) throw closed()
    return this.#connection
  }
}

export function closed(): Fault {
  return new Fault('unsure', 'the connection to etcd is closed')
}
