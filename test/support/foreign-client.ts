/**
 * The simple client of docs/reference/protocol.md, as somebody would write it in another language: from that
 * page, with ZeroMQ and msgpack, and with nothing of src/. The steps are those of the section "A simple
 * client".
 */

import { Packr } from 'msgpackr'
import { Dealer } from 'zeromq'

const HELLO = 0x01
const WELCOME = 0x02
const REFUSE = 0x03
const SAY_HELLO = 0x04
const HEARTBEAT = 0x08
const HEARTBEAT_REPLY = 0x09
const REQUEST = 0x10
const REPLY = 0x11
const REJECT = 0x12
const OFFER = 0x20
const CHUNK = 0x21
const CREDIT = 0x22
const WITHDRAW = 0x24

const MIB = 1024 * 1024
const WAIT_MS = 20_000
const NOTHING = Buffer.alloc(0)
const BODY_TYPES = ['none', 'msgpack', 'raw']
const msgpack = new Packr({ useRecords: false, variableMapSize: true })

// biome-ignore lint/suspicious/noExplicitAny: a body has the shape that its verb gives it
type Value = any

interface OpenRequest {
  readonly frames: Buffer[]
  readonly resolve: (value: Value) => void
  readonly reject: (error: Error) => void
}

interface Transfer {
  readonly sequence: number
  readonly type: number
  readonly bytes: Buffer
}

export interface ForeignOptions {
  /** Adds the optional part of the page for replies above 1 MiB. */
  readonly takesChunks?: boolean
}

export class ForeignClient {
  /** The kinds of all envelopes that have arrived. */
  readonly kinds = new Set<number>()
  readonly #send: (frames: Buffer[]) => void
  readonly #hello: Buffer
  readonly #requests = new Map<number, OpenRequest>()
  readonly #transfers = new Map<number, Transfer>()
  #sequence = 0
  #isOpen = false
  /** The incarnation and the window of the last WELCOME. */
  #memory: string | undefined
  #beatAt = Number.NEGATIVE_INFINITY

  constructor(send: (frames: Buffer[]) => void, { takesChunks = false }: ForeignOptions = {}) {
    this.#send = send
    const name = `foreign-${Math.random().toString(16).slice(2)}`
    const who = [Buffer.of(1), string(name), number(Date.now()), string(''), string('')]
    const takes = takesChunks ? [number(1), number(64 * MIB)] : [number(0), number(MIB)]
    this.#hello = frame(HELLO, number(1), number(1), ...who, ...takes)
  }

  /** Steps 1 and 5. Call it every 500 ms. */
  tick(now: number): void {
    if (!this.#isOpen) this.#send([this.#hello])
    else if (now - this.#beatAt >= 5000) {
      this.#beatAt = now
      this.#send([frame(HEARTBEAT, number(0), Buffer.of(0, 0), number(0), number(5000))])
    }
  }

  /** Steps 3 and 4. */
  request(verb: string, value?: Value): Promise<Value> {
    this.#sequence += 1
    const sequence = this.#sequence
    const floor = Math.min(sequence, ...this.#requests.keys())
    const type = value === undefined ? 0 : Buffer.isBuffer(value) ? 2 : 1
    const body = type === 1 ? Buffer.from(msgpack.pack(value)) : (value ?? NOTHING)
    const head = [number(sequence), number(floor), Buffer.of(1, 0), number(WAIT_MS), string(verb), string('')]
    const fields = [...head, Buffer.of(type)]
    const frames = body.length < 8192 ? [frame(REQUEST, ...fields, body)] : [frame(REQUEST, ...fields), body]
    return new Promise((resolve, reject) => {
      this.#requests.set(sequence, { frames, resolve, reject })
      setTimeout(() => this.#take(sequence)?.reject(new Error('No answer')), WAIT_MS).unref()
      if (this.#isOpen) this.#send(frames)
    })
  }

  /** One of the verbs of a client (U1). */
  async order(verb: 'call' | 'publish' | 'subscribe', ...list: Value[]): Promise<Value> {
    const { result, error } = await this.request(`zmqnet.${verb}`, list)
    if (error !== undefined) throw Object.assign(new Error(error.message), error)
    return result
  }

  /** Step 2. */
  receive([first = NOTHING, second]: readonly Buffer[]): void {
    for (let start = 2; start < first.length; ) {
      const end = start + 2 + first.readUInt16BE(start)
      const kind = first.readUInt8(start + 2)
      this.kinds.add(kind)
      this.#handle(kind, new Fields(first.subarray(start + 3, end), second))
      start = end
    }
  }

  #handle(kind: number, fields: Fields): void {
    if (kind === WELCOME) this.#welcomed(fields)
    else if (kind === REFUSE) this.#failAll(`Refused with reason ${fields.byte()}`)
    else if (kind === SAY_HELLO) this.#isOpen = false
    else if (kind === REPLY) this.#take(fields.number())?.resolve(decode(fields.byte(), fields.rest()))
    else if (kind === REJECT) {
      const request = this.#take(fields.number())
      const rejection = { reason: fields.byte(), code: fields.string() }
      request?.reject(Object.assign(new Error(fields.string()), rejection))
    } else if (kind === HEARTBEAT) {
      const beat = fields.number()
      if (fields.byte() === 1) this.#send([frame(HEARTBEAT_REPLY, number(beat), number(0))])
    } else if (kind === OFFER) this.#offered(fields)
    else if (kind === CHUNK) this.#chunk(fields)
    else if (kind === CREDIT) this.#send([frame(WITHDRAW, number(fields.number()))])
  }

  /** Step 6. */
  #welcomed(fields: Fields): void {
    fields.number()
    const memory = `${fields.string()} ${fields.number()} ${fields.number()}`
    if (this.#isOpen && memory === this.#memory) return
    if (memory !== (this.#memory ?? memory)) this.#failAll('The outcome is unknown')
    this.#memory = memory
    this.#isOpen = true
    for (const { frames } of this.#requests.values()) this.#send(frames)
  }

  #offered(fields: Fields): void {
    const [transfer, sizeBytes] = [fields.number(), fields.number()]
    // The flag for a repeated offer, and the choice that says REPLY.
    fields.byte()
    fields.byte()
    if (this.#transfers.has(transfer)) return
    this.#transfers.set(transfer, {
      sequence: fields.number(),
      type: fields.byte(),
      bytes: Buffer.alloc(sizeBytes),
    })
  }

  #chunk(fields: Fields): void {
    const [id, offset] = [fields.number(), fields.number(), fields.byte()]
    const transfer = this.#transfers.get(id)
    if (transfer === undefined) return
    const received = offset + fields.rest().copy(transfer.bytes, offset)
    this.#send([frame(CREDIT, number(id), number(received), number(received + MIB / 2), Buffer.of(0))])
    if (received < transfer.bytes.length) return
    this.#transfers.delete(id)
    this.#take(transfer.sequence)?.resolve(decode(transfer.type, transfer.bytes))
  }

  #take(sequence: number): OpenRequest | undefined {
    const request = this.#requests.get(sequence)
    this.#requests.delete(sequence)
    return request
  }

  #failAll(text: string): void {
    for (const sequence of this.#requests.keys()) this.#take(sequence)?.reject(new Error(text))
  }
}

/** A client on a real socket. */
export function dial(address: string, options?: ForeignOptions): ForeignClient & { close(): void } {
  const socket = new Dealer({ linger: 0 })
  socket.connect(`tcp://${address}`)
  let sending = Promise.resolve()
  const client = new ForeignClient((frames) => {
    sending = sending.then(() => (socket.closed ? undefined : socket.send(frames)))
  }, options)
  void (async () => {
    for await (const frames of socket) client.receive(frames)
  })()
  client.tick(performance.now())
  const timer = setInterval(() => client.tick(performance.now()), 500)
  const close = (): void => {
    clearInterval(timer)
    if (!socket.closed) socket.close()
  }
  return Object.assign(client, { close })
}

/** The value of a message in a subscription (U6). */
export function valueIn({ body }: Value): Value {
  return decode(BODY_TYPES.indexOf(body.type), body.bytes)
}

function decode(type: number, bytes: Buffer): Value {
  return type === 0 ? undefined : type === 1 ? msgpack.unpack(bytes) : bytes
}

class Fields {
  #bytes: Buffer
  readonly #secondFrame: Buffer | undefined

  constructor(bytes: Buffer, secondFrame: Buffer | undefined) {
    this.#bytes = bytes
    this.#secondFrame = secondFrame
  }

  byte(): number {
    return this.#next(1).readUInt8()
  }

  number(): number {
    return Number(this.#next(8).readBigUInt64BE())
  }

  string(): string {
    return this.#next(this.#next(2).readUInt16BE()).toString()
  }

  rest(): Buffer {
    return this.#secondFrame ?? this.#bytes
  }

  #next(count: number): Buffer {
    const taken = this.#bytes.subarray(0, count)
    this.#bytes = this.#bytes.subarray(count)
    return taken
  }
}

function number(value: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64BE(BigInt(value))
  return bytes
}

function withLength(bytes: Buffer): Buffer {
  return Buffer.concat([Buffer.of(bytes.length >> 8, bytes.length & 0xff), bytes])
}

function string(text: string): Buffer {
  return withLength(Buffer.from(text))
}

function frame(kind: number, ...fields: Buffer[]): Buffer {
  return Buffer.concat([Buffer.of(0x7a, 0x01), withLength(Buffer.concat([Buffer.of(kind), ...fields]))])
}
