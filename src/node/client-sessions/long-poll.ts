/**
 * How a node pushes to a client, which it cannot call: the client asks again and again, and the node answers
 * when it has something (H2). It ends when the client has stopped asking, has left, or is revoked.
 */

import { type Timers, withTimeout } from '../async/waiting.ts'
import type { ClientSession } from './client-sessions.ts'

type Clock = Timers & { readonly now: number }

export interface LongPollSettings {
  /** A request is answered after this time, even when there is nothing. */
  readonly answerMs: number
  /** It ends when no request has come for so long. */
  readonly keepMs: number
  onEnd(): void
}

export class LongPoll {
  readonly #host: Clock
  readonly #session: ClientSession
  readonly #settings: LongPollSettings
  readonly #unlisten: () => void
  #askedAt: number
  #answer: (() => void) | undefined
  #stopExpiry = (): void => {}
  #isOver = false

  constructor(host: Clock, session: ClientSession, settings: LongPollSettings) {
    this.#host = host
    this.#session = session
    this.#settings = settings
    this.#askedAt = host.now
    this.#unlisten = session.onChange((state) => {
      if (state === 'left' || state === 'revoked') this.end()
    })
    this.#expire()
  }

  /** Whether the client will probably ask again soon. */
  get isAsked(): boolean {
    return !this.#session.isGone && this.#host.now - this.#askedAt <= this.#settings.answerMs
  }

  /** The client has shown that it still wants this. */
  renew(): void {
    this.#askedAt = this.#host.now
  }

  /** Resolves with `wake`, or after `ms`. It takes the place of the request before it. */
  wait(ms = this.#settings.answerMs): Promise<void> {
    this.wake()
    if (this.#isOver) return Promise.resolve()
    const woken = new Promise<void>((resolve) => {
      this.#answer = resolve
    })
    return withTimeout(this.#host, woken, ms)
  }

  /** Answers the request that waits. */
  wake(): void {
    this.#answer?.()
    this.#answer = undefined
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#stopExpiry()
    this.#unlisten()
    this.#settings.onEnd()
    this.wake()
  }

  #expire(): void {
    const leftMs = this.#askedAt + this.#settings.keepMs - this.#host.now
    if (leftMs <= 0) this.end()
    else this.#stopExpiry = this.#host.after(leftMs, () => this.#expire())
  }
}
