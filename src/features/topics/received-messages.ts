/**
 * The messages of one subscription as an async iterator. It holds one message: the handler that fills it ends
 * when the loop asks for the next one, so a slow loop is a slow handler.
 */

import type { BodyValue } from '../../node/api/messages.ts'
import { type Awaiter, callerOf } from '../../node/host.ts'
import type { About, Received, TopicSubscription } from './api.ts'

type Result = IteratorResult<Received, undefined>

export class ReceivedMessages implements TopicSubscription {
  /** Whether the program has ever asked for a message. */
  hasBegun = false
  onBegin = (): void => {}
  /** Called with the function that begins a `for await`. */
  onLoop: ((loop: Awaiter | undefined) => void) | undefined
  readonly #onClose: () => void
  #item: Received | undefined
  /** Ends the handler of the last message. */
  #release = (): void => {}
  #pull: ((result: Result | Promise<Result>) => void) | undefined
  #isClosed = false
  /** What the loop gets at its end. */
  #end = (): Result | Promise<Result> => ({ done: true, value: undefined })

  constructor(onClose: () => void) {
    this.#onClose = onClose
  }

  /** The handler that gives the messages to the loop. */
  readonly handle = (value: BodyValue, about: About): Promise<void> | undefined => {
    if (this.#isClosed) return undefined
    const item = { value, ...about }
    if (this.#pull === undefined) this.#item = item
    else this.#pull({ done: false, value: item })
    this.#pull = undefined
    return new Promise((resolve) => {
      this.#release = resolve
    })
  }

  next(): Promise<Result> {
    if (!this.hasBegun) {
      this.hasBegun = true
      if (!this.#isClosed) this.onBegin()
    }
    const item = this.#item
    this.#item = undefined
    if (item !== undefined) return Promise.resolve({ done: false, value: item })
    return new Promise((resolve) => {
      this.#pull?.({ done: true, value: undefined })
      this.#pull = resolve
      if (this.#isClosed) this.close()
      this.#release()
    })
  }

  return(): Promise<Result> {
    this.close()
    return Promise.resolve({ done: true, value: undefined })
  }

  /** Ends the loop with an error. */
  fail(error: unknown): void {
    if (!this.#isClosed) this.#end = () => Promise.reject(error)
    this.close()
  }

  close(): void {
    this.#pull?.(this.#end())
    this.#pull = undefined
    if (this.#isClosed) return
    this.#isClosed = true
    this.#release()
    this.#onClose()
  }

  [Symbol.asyncIterator](): this {
    this.onLoop?.(callerOf(this[Symbol.asyncIterator]))
    return this
  }
}
