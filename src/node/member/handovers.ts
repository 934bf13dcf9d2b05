/**
 * The one time limit of all handovers (E7). A handover goes on while its successor confirms pages. A silent
 * member gets SILENCE_MS once in a shutdown, and then all handovers skip it.
 */

import { ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../api/messages.ts'
import type { Node } from '../api/node.ts'
import type { PeerView } from '../api/views.ts'
import { listenTo } from '../async/signals.ts'
import { type AwakeClock, until } from '../async/waiting.ts'
import type { CallOperations } from '../calls/operations.ts'
import type { ShutdownHooks } from '../closing.ts'

export const SILENCE_MS = 15_000
/** Outside of a shutdown, a silent member is skipped only by the handovers that follow at once. */
const SKIP_MS = 1000
/** Only a backstop, because a call's deadline also runs while this process stands still. */
const CALL_DEADLINE_MS = 600_000
const CHECK_MS = 100
/** A supervisor may kill a node whose drain takes long, so it hands over what it has after this time. */
const CHECKPOINT_MS = 250

interface Deps extends Pick<Node, 'on' | 'peers'>, Pick<CallOperations, 'call'> {
  readonly awake: AwakeClock
  readonly closeSignal: AbortSignal
  peer(name: string): PeerView | undefined
  after(ms: number, run: () => void): () => void
}

export class HandoverMonitor implements ShutdownHooks {
  /** When any successor last confirmed a page. All times here are on the awake clock. */
  progressAt = Number.NEGATIVE_INFINITY
  /** Each hands over a feature's state as it is, if the shutdown has to wait for work. */
  readonly checkpoints: (() => unknown)[] = []
  readonly #deps: Deps
  readonly #members = new Map<string, { confirmedAt: number; skipsUntil: number }>()
  readonly #calls = new Set<AbortController>()
  #closingSince: number | undefined
  #cancelCheckpoints: (() => void) | undefined

  constructor(deps: Deps) {
    this.#deps = deps
    deps.on('peer:busy', ({ peer, busy }) => busy || this.#forgive(peer))
    deps.on('peer:restarted', ({ peer }) => this.#forgive(peer))
    deps.on('member:forgotten', ({ member }) => this.#members.delete(member))
  }

  stop(): void {
    this.#closingSince = this.#deps.awake.now
    this.#cancelCheckpoints = this.#deps.after(CHECKPOINT_MS, () => {
      for (const checkpoint of this.checkpoints) checkpoint()
    })
  }

  /** The last handovers begin now. */
  deliver(): undefined {
    this.#cancelCheckpoints?.()
  }

  isHandingOver(): boolean {
    return this.#calls.size > 0 || this.#deps.awake.now - this.progressAt < CHECK_MS
  }

  hasSkipped(): boolean {
    return this.#deps.peers().some(({ name }) => this.isSilent(name))
  }

  end(): void {
    for (const call of this.#calls) call.abort()
  }

  /** The time of a hung member runs from the start of the shutdown, so that several do not add up. */
  isSilent(name: string): boolean {
    const { now } = this.#deps.awake
    const { hung = false, lastSeenMs = 0 } = this.#deps.peer(name) ?? {}
    if (hung && Math.min(lastSeenMs, now - (this.#closingSince ?? now)) >= SILENCE_MS) return true
    return now < (this.#members.get(name)?.skipsUntil ?? now)
  }

  noteProgress(): void {
    this.progressAt = this.#deps.awake.now
  }

  /** Sends a page or a probe. Rejects with TIMEOUT when the member has used up its time. */
  async call(verb: string, body: BodyValue, options: CallOptions & { to: string }): Promise<BodyValue> {
    const { awake, closeSignal } = this.#deps
    const { to } = options
    const silence = (): ZmqnetError =>
      new ZmqnetError({ code: 'TIMEOUT', outcome: 'unknown', message: `"${to}" confirms no handover` })
    if (this.isSilent(to)) throw silence()
    const member = this.#members.get(to) ?? { confirmedAt: 0, skipsUntil: Number.NEGATIVE_INFINITY }
    this.#members.set(to, member)
    const call = new AbortController()
    const { signal } = call
    const unlisten = listenTo([options.signal, closeSignal], () => call.abort())
    const sentAt = awake.now
    const isOver = (): boolean =>
      this.isSilent(to) || awake.now - Math.max(sentAt, member.confirmedAt) >= SILENCE_MS
    void until(awake, isOver, { withinMs: CALL_DEADLINE_MS, everyMs: CHECK_MS, signal }).then((isSilent) => {
      if (isSilent)
        member.skipsUntil = this.#closingSince === undefined ? awake.now + SKIP_MS : Number.POSITIVE_INFINITY
      call.abort()
    })
    this.#calls.add(call)
    try {
      const reply = await this.#deps.call(verb, body, {
        ...options,
        deadline: CALL_DEADLINE_MS,
        whenDown: 'fail',
        signal,
      })
      member.confirmedAt = this.progressAt = awake.now
      return reply
    } catch (error) {
      throw this.isSilent(to) ? silence() : error
    } finally {
      this.#calls.delete(call)
      unlisten()
      call.abort()
    }
  }

  #forgive(name: string): void {
    const member = this.#members.get(name)
    if (member !== undefined) member.skipsUntil = Number.NEGATIVE_INFINITY
  }
}
