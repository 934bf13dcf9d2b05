/**
 * One subscription of a client, at its node: the items that the client has not confirmed.
 */

import { type ClientSession, type Host, LongPoll } from '../../../node/host.ts'
import type { Opened } from '../subscribing/open.ts'
import { ANSWER_MS, type Item, type Items, KEEP_MS } from './items.ts'

/** When the items have this size, the next message waits for the client. */
const MAX_BYTES = 512 * 1024
/** Each item counts as its body and this, so there are at most 1024 messages. */
const ITEM_BYTES = 512
/** Every client takes a reply of this size (protocol.md, B61). A larger one has only one item. */
const MAX_REPLY_BYTES = 1024 * 1024
/** A client that closes gets an answer after this time, while its last messages are still fetched. */
const CLOSING_ANSWER_MS = 20

export class ServedSubscription {
  readonly poll: LongPoll
  /** Whether it is an iterator that the client has not begun to read. */
  isUnread = false
  /** Its client closes, so it gets no further messages. */
  isClosing = false
  #opened: Opened | undefined
  #isOver = false
  readonly #items: Item[] = []
  #bytes = 0
  /** The number of the first item here. */
  #next: number
  #release = (): void => {}

  constructor(host: Host, session: ClientSession, onEnd: () => void) {
    // Each one begins with another number, so that it notices a client that comes from an earlier one.
    this.#next = 1 + host.random.below(2 ** 32)
    const end = (): void => {
      this.#isOver = true
      onEnd()
      this.#opened?.messages.close()
      this.#release()
    }
    this.poll = new LongPoll(host, session, { answerMs: ANSWER_MS, keepMs: KEEP_MS, onEnd: end })
  }

  get subscription(): Opened['subscription'] | undefined {
    return this.#opened?.subscription
  }

  /** Whether a client that still asks has not confirmed some messages. */
  get isBusy(): boolean {
    return this.#items.length > 0 && !this.isUnread && this.poll.isAsked
  }

  begin(opened: Opened): void {
    this.#opened = opened
    if (this.#isOver) opened.messages.close()
  }

  /** While there are too many items, the result is a promise for room. Only one message at a time waits. */
  add(item: Item): Promise<void> | undefined {
    this.#items.push(item)
    this.#bytes += sizeOf(item)
    this.poll.wake()
    if (this.#bytes < MAX_BYTES || 'gap' in item || this.#isOver) return undefined
    return new Promise((resolve) => {
      this.#release = resolve
    })
  }

  /** Gives the items from `next` on, as soon as there is one. The client has all that came before. */
  async read(next: number): Promise<Items> {
    const taken = next - this.#next
    if (taken < 0 || taken > this.#items.length) return { next: this.#next, items: [] }
    for (const item of this.#items.splice(0, taken)) this.#bytes -= sizeOf(item)
    this.#next = next
    if (this.#bytes < MAX_BYTES) this.#release()
    if (this.#items.length === 0 && !this.#isDrained)
      await this.poll.wait(this.isClosing ? CLOSING_ANSWER_MS : ANSWER_MS)
    if (!this.#isDrained) return { next: this.#next, items: fitting(this.#items) }
    this.poll.end()
    return { next: this.#next, items: [], isLast: true }
  }

  get #isDrained(): boolean {
    return this.isClosing && this.#items.length === 0 && this.subscription?.isComplete !== false
  }
}

function sizeOf(item: Item): number {
  return ITEM_BYTES + ('gap' in item ? 0 : item.body.bytes.length)
}

/** The first items, as many as fit into one reply. */
function fitting(items: readonly Item[]): Item[] {
  let bytes = 0
  const end = items.findIndex((item) => {
    const texts =
      'gap' in item ? (item.gap.topic ?? '') : item.about.topic + JSON.stringify(item.about.headers)
    // A character has up to three bytes in UTF-8.
    bytes += sizeOf(item) + 3 * texts.length
    return bytes > MAX_REPLY_BYTES
  })
  return items.slice(0, end === -1 ? items.length : Math.max(1, end))
}
