/**
 * The `ClientProxy` of Nest on a node or client: `send` is a call or a stream, and `emit` a publication.
 */

import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices'
import type { Client, Node } from '../../assembly.ts'
import { cannot } from '../../base/wording.ts'
import type { ZmqnetError } from '../../errors.ts'
import type { MessageHeaders } from '../../node/api/messages.ts'
import { KnownNames, MAX_MS } from '../../node/host.ts'
import { bodyOf, headersOf, NEST_ERROR, topicOf } from './packets.ts'
import { closeForProxy, ownByProxy } from './shutdown.ts'

/** The options of a proxy for Nest. */
export interface ZmqnetClientOptions {
  /** The patterns that may run again at another replica, when nobody knows whether they ran. */
  readonly idempotent?: readonly (string | number | object)[]
  /** The patterns that reply with several values. To unsubscribe cancels them. */
  readonly streams?: readonly (string | number | object)[]
  /** Milliseconds for each `send` that is no stream. Default: that of a call, 10000. */
  readonly deadline?: number
  /** Milliseconds that a `send` waits for a replica to appear. Default 1000. */
  readonly wait?: number
  /** As for `publish`. With `wait`, `emit` follows the slowest service, so that none loses an event. */
  readonly whenSlow?: 'wait' | 'skip'
  /** Headers for all messages. Those of a `NatsRecord` replace them by name. */
  readonly headers?: MessageHeaders
}

const OPTIONS = new KnownNames('ZmqnetClient', 'node idempotent streams deadline wait whenSlow headers')

/** The `ClientProxy` for the controllers of a ZmqnetServer. */
export class ZmqnetClient extends ClientProxy {
  readonly #party: Node | Client
  readonly #options: ZmqnetClientOptions
  readonly #idempotent: ReadonlySet<string>
  readonly #streams: ReadonlySet<string>
  readonly #ownsParty: boolean

  /** The node or client stays open when the proxy closes. */
  constructor(node: Node | Client, options?: ZmqnetClientOptions)
  /** The form for `customClass` of `ClientsModule`. The node or client closes with the application. */
  constructor(options: ZmqnetClientOptions & { readonly node?: Node | Client })
  /** @internal */
  constructor(first: object, second: ZmqnetClientOptions = {}) {
    super()
    const isModule = !isParty(first)
    const party = isModule ? (first as { readonly node?: unknown } | undefined)?.node : first
    if (!isParty(party))
      throw cannot(
        'make a ZmqnetClient',
        'give it the result of await createNode() or connect(), or { node }',
      )
    this.#party = party
    this.#ownsParty = isModule
    this.#options = isModule ? first : second
    OPTIONS.checkKeys(this.#options)
    this.#idempotent = this.#patternsOf('idempotent')
    this.#streams = this.#patternsOf('streams')
    if (isModule) ownByProxy(party)
  }

  /** Resolves at once, because calls and events wait for the mesh themselves. */
  async connect(): Promise<void> {
    this._status$.next('connected')
  }

  /** Nest calls this when the application closes. */
  async close(): Promise<void> {
    if (this.#ownsParty) await closeForProxy(this.#party)
    this._status$.next('disconnected')
  }

  /** The node or client. */
  unwrap<Value = Node | Client>(): Value {
    return this.#party as Value
  }

  protected publish(packet: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const cancel = new AbortController()
    let isOver = false
    const end = (last: WritePacket): void => {
      isOver = true
      callback({ ...last, isDisposed: true })
    }
    this.#ask(packet, cancel.signal, (response) => callback({ response })).then(
      (response) => end({ response }),
      (error: ZmqnetError) => end({ err: (error.remote?.code === NEST_ERROR && error.remote.data) || error }),
    )
    return () => {
      if (!isOver) cancel.abort()
    }
  }

  protected async dispatchEvent<Value>(packet: ReadPacket): Promise<Value> {
    const topic = topicOf(this.normalizePattern(packet.pattern))
    const { whenSlow } = this.#options
    const options = { headers: this.#headersOf(packet), ...(whenSlow !== undefined && { whenSlow }) }
    await this.#party.publish(topic, bodyOf(packet.data), options)
    return undefined as Value
  }

  async #ask(packet: ReadPacket, signal: AbortSignal, onItem: (item: unknown) => void): Promise<unknown> {
    const verb = this.normalizePattern(packet.pattern)
    const body = bodyOf(packet.data)
    const { deadline, wait } = this.#options
    const options = { headers: this.#headersOf(packet), signal, ...(wait !== undefined && { wait }) }
    if (!this.#streams.has(verb)) {
      const idempotent = this.#idempotent.has(verb)
      return await this.#party.call(verb, body, {
        ...options,
        idempotent,
        ...(deadline !== undefined && { deadline }),
      })
    }
    // An Observable may be silent for long. The death of its replica ends it all the same.
    for await (const item of this.#party.stream(verb, body, { ...options, idle: MAX_MS })) onItem(item)
    return undefined
  }

  /** From version 12 on, a hook of Nest may add `metadata`. */
  #headersOf({ data, metadata }: ReadPacket & { readonly metadata?: MessageHeaders }): MessageHeaders {
    return { ...metadata, ...this.#options.headers, ...headersOf(data) }
  }

  #patternsOf(name: 'idempotent' | 'streams'): ReadonlySet<string> {
    const patterns = this.#options[name] ?? []
    if (!Array.isArray(patterns)) throw cannot('make a ZmqnetClient', `"${name}" is a list of patterns`)
    return new Set(patterns.map((pattern) => this.normalizePattern(pattern)))
  }
}

function isParty(value: unknown): value is Node | Client {
  return typeof (value as Partial<Node> | undefined)?.call === 'function'
}
