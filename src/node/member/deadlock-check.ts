/**
 * Keeps a closing node from waiting for its own restart (E5). An operation that it has rejected fails at once
 * when the work that it drains waits for this operation, perhaps through handlers at several members.
 *
 * The methods of a context say which call they serve. For those of the node, awaiters.ts finds it out. All
 * this happens only after a rejection, so other calls pay nothing for it.
 */

import { count, text, tuple } from '../../base/shapes.ts'
import type { Operation } from '../../core/rpc/caller.ts'
import type { Call } from '../../core/rpc/responder.ts'
import { bodyAs } from '../calls/answer.ts'
import { awaitersOf, servedCallOf } from '../calls/operations.ts'
import type { Context } from './context.ts'
import type { NodeParts } from './parts.ts'

/** Asks a caller whether `member` waits for its call with this number. The reply is true or false. */
export const AWAITS_VERB = 'zmqnet.awaits'
const Awaits = tuple({ member: text, sequence: count })
export const QUESTION_MS = 2000
const ASK = { deadline: QUESTION_MS, whenDown: 'fail' } as const

export class DrainingWork {
  readonly #node: NodeParts
  readonly #isClosing: () => boolean

  constructor(node: NodeParts, isClosing: () => boolean) {
    this.#node = node
    this.#isClosing = isClosing
  }

  /** An operation waits for the restart of its peer. */
  check(operation: Operation): void {
    const { driver } = this.#node
    if (operation.phase !== 'waiting') return
    const giveUp = (): void => {
      driver.core.outbound.caller.giveUp(driver.now, operation)
      driver.afterCommand()
    }
    // Two nodes that close might wait for each other.
    if (this.#isClosing()) giveUp()
    else void this.#isAwaitedBy(operation.to.peer, operation).then((isAwaited) => isAwaited && giveUp())
  }

  answer(body: unknown, from: string): Promise<boolean> | boolean {
    const { member, sequence } = bodyAs(Awaits, body)
    const { peers, loopback, self } = this.#node.driver.core
    const operation = (from === self.name ? loopback : peers.get(from))?.operations.pending.get(sequence)
    return operation !== undefined && this.#isAwaitedBy(member, operation)
  }

  async #isAwaitedBy(member: string, operation: Operation): Promise<boolean> {
    const call = servedCallOf(operation) ?? (await this.#callThatAwaits(operation))
    if (call === undefined || !isAwaited(call)) return false
    const { caller, sequence } = call
    if (caller.name === member) return true
    const question = Awaits.encode({ member, sequence })
    return (
      (await this.#node.operations.attempt(caller.name, AWAITS_VERB, question, ASK).catch(() => {})) === true
    )
  }

  async #callThatAwaits(operation: Operation): Promise<Call | undefined> {
    const { core } = this.#node.driver
    if (core.inbound.runningCount === 0) return undefined
    const running = [...core.inbound.callers(), core.loopback?.remote]
      .flatMap((caller) => caller?.pending.all() ?? [])
      .filter((call) => !call.isUrgent && call.ticket !== undefined && isAwaited(call))
    if (running.length === 0) return undefined
    const byAwaiter = new Map(running.map((call) => [(call.ticket as Context).awaiter, call]))
    return byAwaiter.get((await awaitersOf(operation)).find((awaiter) => byAwaiter.has(awaiter)) ?? '')
  }
}

/** Whether a member still waits for the answer to this call. */
function isAwaited(call: Call): boolean {
  const { caller, sequence, message } = call
  return message.kind === 'request' && !caller.isClient && caller.pending.get(sequence) === call
}
