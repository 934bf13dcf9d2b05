/**
 * The code of the user that reads a subscription: a handler or a loop. `close()` must not wait for one that
 * waits for it, nor long for an iterator that nobody reads (E2).
 */

import { type Awaiter, mark } from '../../../node/host.ts'

/** A program may begin to read an iterator just after it has called `close()`. */
const UNREAD_MS = 100
const MAX_LOOPS = 4096

export class Consumer {
  /** The function whose `for await` reads it, if that is known. */
  loop: Awaiter | undefined
  /** Settles after the promise of the running handler. It is marked when the node closes. */
  handling: Promise<unknown> | Awaiter | undefined
  /** The last result of `isInVain`. */
  isAbandoned = false

  /** Takes the result of a handler, and gives what to await in its place. */
  follow(result: unknown): Promise<void> | undefined {
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') return undefined
    return new Promise((resolve, reject) => {
      this.handling = Promise.resolve(result).then(() => resolve(), reject)
    })
  }

  /** Whether `close()` would wait in vain. `unreadMs`: for how long it has waited for an unread iterator. */
  isInVain(closers: ReadonlySet<Awaiter>, unreadMs: number | undefined): boolean {
    if (typeof this.handling === 'object') this.handling = mark(this.handling)
    this.isAbandoned =
      unreadMs === undefined
        ? [this.handling, this.loop].some((each) => each !== undefined && closers.has(each))
        : unreadMs >= UNREAD_MS
    return this.isAbandoned
  }
}

/** The loops of one node or client. */
export class Loops {
  /** By function: the consumer of its `for await`, as long as it has begun only one. */
  readonly #loops = new Map<Awaiter, Consumer | undefined>()

  /** A stack trace cannot tell two runs of one function apart, so only a function with one loop counts. */
  note(consumer: Consumer, loop: Awaiter | undefined): void {
    consumer.loop = undefined
    if (loop === undefined) return
    if (this.#loops.has(loop)) {
      const first = this.#loops.get(loop)
      if (first?.loop === loop) first.loop = undefined
      this.#loops.set(loop, undefined)
    } else if (this.#loops.size < MAX_LOOPS) {
      this.#loops.set(loop, consumer)
      consumer.loop = loop
    }
  }
}
