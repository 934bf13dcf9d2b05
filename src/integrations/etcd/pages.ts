/**
 * Reads one page at a single revision. etcd limits replies by key count, not by bytes, and counts all keys in
 * the range for every reply. So a page is read in chunks, and each chunk provides a hint for the key count
 * and range of the next. The hints affect only the cost, never the result.
 */

import type { IKeyValue, IRangeRequest, IRangeResponse } from 'etcd3'
import type { Page, Range, Stored } from '../../features/store/engine.ts'
import { readFitting } from '../read-fitting.ts'
import { EtcdError } from './failures.ts'
import type { EtcdMember } from './host.ts'
import { endOf, type KeyLayout, successor } from './keys.ts'
import type { Slot } from './tcp-probe.ts'

const PAGE_BYTES = 4 * 2 ** 20
/** This many values of the maximum size fill a page. */
const MIN_CHUNK = 16
/** Bounds the data that etcd loads for an oversized reply, when large values follow small ones. */
const MAX_CHUNK = 1024
const GROWTH = 8
/** Counting this many keys costs etcd about as much as an extra request. */
const CHEAP_COUNT = 5000
const MAX_HINTS = 64

interface ChunkHint {
  readonly count: number
  /** A chunk requests only keys that share this many leading bytes with its start key. */
  readonly depth: number
}

/** The store's revision (`head`) and etcd's global revision at the same moment. */
export interface View {
  readonly head: number
  readonly revision: number
}

type Send = (request: IRangeRequest) => Promise<IRangeResponse>

const INITIAL_HINT: ChunkHint = { count: MIN_CHUNK, depth: 0 }

export class PageReader {
  readonly #keys: KeyLayout
  /** The hint for the next page, by prefix. */
  readonly #hints = new Map<string, ChunkHint>()

  constructor(keys: KeyLayout) {
    this.#keys = keys
  }

  async read(
    { from, prefix, keys = [from], limit, maxBytes }: Range,
    host: EtcdMember,
    slot: Slot,
  ): Promise<Page> {
    if (prefix === undefined) return readFitting(keys, maxBytes, (some) => this.#readKeys(some, host, slot))
    let view: View | undefined
    const send: Send = async (request) => {
      if (view !== undefined) return host.send('range', { ...request, revision: view.revision }, slot)
      const [head, [reply]] = await this.#withHead([request], host, slot)
      view = head
      return reply as IRangeResponse
    }
    const { found, more } = await this.#scan({ from, prefix, limit }, send)
    return { entries: found.map((each) => this.#stored(each)), revision: view?.head ?? 0, more }
  }

  async #readKeys(keys: readonly string[], host: EtcdMember, slot: Slot): Promise<Page> {
    try {
      const requests = keys.map((key) => ({ key: this.#keys.encode(key) }))
      const [{ head }, replies] = await this.#withHead(requests, host, slot)
      const entries = replies.flatMap(({ kvs }) => kvs.map((each) => this.#stored(each)))
      return { entries, revision: head, more: false }
    } catch (error) {
      if (!(error instanceof EtcdError && error.kind === 'oversize' && keys.length > MIN_CHUNK)) throw error
      const first = await this.#readKeys(keys.slice(0, keys.length / 2), host, slot)
      const { entries } = await this.#readKeys(keys.slice(keys.length / 2), host, slot)
      return { ...first, entries: [...first.entries, ...entries] }
    }
  }

  async #withHead(
    requests: IRangeRequest[],
    host: EtcdMember,
    slot: Slot,
  ): Promise<[View, IRangeResponse[]]> {
    try {
      const success = [{ key: this.#keys.head }, ...requests].map((request) => ({ request_range: request }))
      const { header, responses } = await host.send('txn', { success }, slot)
      const [head, ...replies] = responses.map((each) => each.response_range)
      return [viewOf({ ...(head as IRangeResponse), header }), replies]
    } catch (error) {
      if (!(error instanceof EtcdError && error.kind === 'full')) throw error
      // When its quota is exhausted, etcd 3.4 rejects even read-only transactions.
      const view = viewOf(await host.readHead(slot))
      const replies: IRangeResponse[] = []
      for (const request of requests)
        replies.push(await host.send('range', { ...request, revision: view.revision }, slot))
      return [view, replies]
    }
  }

  async #scan({ from, prefix, limit }: Range & { prefix: string }, send: Send) {
    const prefixKey = this.#keys.encode(prefix)
    const end = endOf(prefixKey)
    const found: IKeyValue[] = []
    let key = [this.#keys.encode(from), prefixKey].sort(Buffer.compare)[1] as Buffer
    let hint = this.#hints.get(prefix) ?? INITIAL_HINT
    let bytes = 0
    for (let widening = 1; ; ) {
      const isNarrow = hint.depth > prefixKey.length && key.length > prefixKey.length && key.compare(end) < 0
      const range_end = isNarrow ? endOf(key.subarray(0, hint.depth)) : end
      // Request one extra key to find out whether the range continues after this page.
      const count = Math.min(hint.count, limit - found.length + 1)
      const reply = await send({ key, range_end, limit: count }).catch((error) => {
        if (error instanceof EtcdError && error.kind === 'oversize' && count > MIN_CHUNK) return undefined
        throw error
      })
      hint = reply === undefined ? { ...hint, count: MIN_CHUNK } : nextHint(hint, reply, widening)
      this.#remember(prefix, hint)
      if (reply === undefined) continue
      for (const entry of reply.kvs) {
        if (found.length === limit || bytes >= PAGE_BYTES) return { found, more: true }
        found.push(entry)
        bytes += sizeOf(entry)
      }
      if (reply.more && (found.length === limit || bytes >= PAGE_BYTES)) return { found, more: true }
      if (!reply.more && !isNarrow) return { found, more: false }
      key = reply.more ? successor((found.at(-1) as IKeyValue).key) : range_end
      widening = reply.kvs.length === 0 ? widening * 2 : 1
    }
  }

  #remember(prefix: string, hint: ChunkHint): void {
    if (this.#hints.size >= MAX_HINTS && !this.#hints.has(prefix)) this.#hints.clear()
    this.#hints.set(prefix, hint)
  }

  #stored({ key, value, mod_revision }: IKeyValue): Stored {
    return { key: this.#keys.decode(key), value, revision: Number(mod_revision) }
  }
}

export function viewOf({ header, kvs }: IRangeResponse): View {
  return { head: Number(kvs[0]?.mod_revision ?? 0), revision: Number(header.revision) }
}

function nextHint(hint: ChunkHint, { kvs, more, count: total }: IRangeResponse, widening: number): ChunkHint {
  const [first] = kvs
  const last = kvs.at(-1)
  const wider = Math.max(0, hint.depth - widening)
  if (first === undefined || last === undefined) return { ...hint, depth: wider }
  const fitting = Math.floor(PAGE_BYTES / Math.max(...kvs.map(sizeOf)))
  const proven = Math.max(hint.count, kvs.length * GROWTH)
  const count = Math.max(MIN_CHUNK, Math.min(MAX_CHUNK, fitting, proven))
  if (!more) return { count, depth: wider }
  return { count, depth: Number(total) > CHEAP_COUNT ? sharedBytes(first.key, last.key) : hint.depth }
}

function sharedBytes(one: Buffer, other: Buffer): number {
  const index = one.findIndex((byte, at) => byte !== other[at])
  return index === -1 ? one.length : index
}

function sizeOf({ key, value }: IKeyValue): number {
  return key.length + value.length
}
