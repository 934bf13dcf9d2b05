/**
 * Caches which members have any document, so that one query per member serves all of this node's documents.
 * Node metadata alone cannot prove that a member has none, because it may be stale or full.
 */

import type { ZmqnetError } from '../../errors.ts'
import type { Host } from '../../node/host.ts'
import { ANY_DOCUMENT, CALL, Message, VERB } from './messages.ts'

export class DocumentPeers {
  readonly #host: Host<'members' | 'calls'>
  /** By member. */
  readonly #answers = new Map<string, Promise<boolean>>()

  constructor(host: Host<'members' | 'calls'>) {
    this.#host = host
    for (const kind of ['peer:dead', 'peer:left', 'peer:restarted'] as const)
      host.on(kind, ({ peer }) => this.forget(peer))
  }

  /** Resolves with false if the member has no document. Rejects if it does not respond. */
  async mayHold(member: string): Promise<boolean> {
    if (this.#host.peer(member)?.announced.documents !== undefined) return true
    // Documents that are opened together share one query.
    await Promise.resolve()
    const answer = this.#answers.get(member) ?? this.#ask(member)
    this.#answers.set(member, answer)
    return answer
  }

  forget(member: string): void {
    this.#answers.delete(member)
  }

  forgetAll(): void {
    this.#answers.clear()
  }

  #ask(to: string): Promise<boolean> {
    return this.#host.call(VERB, Message.encode({ name: ANY_DOCUMENT }), { to, ...CALL }).then(
      (reply) => reply === true,
      (error: ZmqnetError) => {
        if (error.code === 'UNKNOWN_VERB') return false
        this.forget(to)
        throw error
      },
    )
  }
}
