/**
 * The code of the user that reads a subscription: a handler or a loop. `close()` must not wait for one that
 * waits for it, nor long for an iterator that nobody reads (E2).
 */

import { type Awaiter, mark } from '../../../node/host.ts'

/** A program may begin to read an iterator just after it has called `close()`. */
const UNREAD_MS = 100
/** A loop that seems to await `close()` gets this time to take its next message. */
const STILL_MS = 250
const MAX_LOOPS = 4096

export class Consumer {
  /** The function whose `for await` reads it, if that is known. */
  loop: Awaiter | undefined
  /** Settles after the promise of the running handler. It is marked when the node closes. */
  handling: Promise<unknown> | string | undefined
  /** The last result of `isInVain`. */
  isAbandoned = false
  /** The message that the loop held when its function was first among the closers. */
  #matched: { readonly handling: unknown; readonly closingMs: number } | undefined

  /** Takes the result of a handler, and gives what to await in its place. */
  follow(result: unknown): Promise<void> | undefined {
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') return undefined
    return new Promise((resolve, reject) => {
      this.handling = Promise.resolve(result).then(() => resolve(), reject)
    })
  }

  /** Whether `close()` would wait in vain. `closingMs`: for how long it has waited. */
  isInVain(closers: ReadonlySet<Awaiter>, closingMs: number, isUnread: boolean): boolean {
    if (typeof this.handling === 'object') this.handling = mark(this.handling)
    const all = [...closers]
    this.isAbandoned = isUnread
      ? closingMs >= UNREAD_MS
      : all.some(({ name }) => name === this.handling) || this.#isLoopAmong(all, closingMs)
    return this.isAbandoned
  }

  /** The closer may be another run of the loop's function. It is, when the loop takes a further message. */
  #isLoopAmong(closers: readonly Awaiter[], closingMs: number): boolean {
    const { loop, handling } = this
    if (!closers.some(({ name, position }) => name === loop?.name && position > loop.position)) return false
    this.#matched ??= { handling, closingMs }
    return handling === this.#matched.handling && closingMs - this.#matched.closingMs >= STILL_MS
  }
}

/** The loops of one node or client. */
export class Loops {
  /** By function: the consumer of its `for await`, as long as it has begun only one. */
  readonly #loops = new Map<string, Consumer | undefined>()

  /** A stack trace cannot tell two runs of one function apart, so only a function with one loop counts. */
  note(consumer: Consumer, loop: Awaiter | undefined): void {
    consumer.loop = undefined
    if (loop === undefined) return
    if (this.#loops.has(loop.name)) {
      const first = this.#loops.get(loop.name)
      if (first?.loop?.name === loop.name) first.loop = undefined
      this.#loops.set(loop.name, undefined)
    } else if (this.#loops.size < MAX_LOOPS) {
      this.#loops.set(loop.name, consumer)
      consumer.loop = loop
    }
  }
}
