/**
 * What a node does while another process has its name.
 */

import { addressOf } from '../../base/endpoint.ts'
import { cannot } from '../../base/wording.ts'
import type { Refuse } from '../../core/wire/messages.ts'
import type { ZmqnetError } from '../../errors.ts'
import type { Closing } from '../closing.ts'
import type { OwnCard } from './own-card.ts'
import type { NodeParts } from './parts.ts'
import type { Readiness } from './readiness.ts'

/** How often a node asks for its name again while another process has it. */
const NAME_AGAIN_MS = 1000
/** Some of the former peers are enough to learn that the name is free. */
const MAX_FORMER_PEERS = 16

interface Parts extends NodeParts {
  readonly card: OwnCard
  readonly readiness: Readiness
  readonly closing: Closing
  /** Enters the mesh again. */
  readonly enter: () => void
}

export class NameConflict {
  /** The error of calls while another process has the name of this node. */
  error: ((action: string) => ZmqnetError) | undefined
  /** The members that were known when the name was lost. They say when it is free. */
  formerPeers: readonly string[] = []
  readonly #parts: Parts
  /** The name is taken, and this node waits before it asks again. */
  #isAsking = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Another process has the name, and started earlier (M5). One refusal is enough to leave the whole mesh.
   * After a second, the node asks again, until the other process has ended.
   */
  lose(by: string, { text, holder = '' }: Refuse): void {
    if (this.#parts.closing.hasBegun || this.#isAsking) return
    const where = holder === '' ? '' : ` at ${addressOf(holder)}`
    const { name, address } = this.#parts.card
    const message = `the name "${name}" of this node at ${address} belongs to another process${where}`
    if (this.error === undefined)
      this.#parts.reporter.report({
        kind: 'name:taken',
        holder: addressOf(holder),
        text: `${message}, as ${by} says: ${text}`,
      })
    const help = 'end it, or give one of them another name'
    const makeError = (action: string): ZmqnetError =>
      cannot(action, `${message}; ${help}`, { code: 'NAME_TAKEN' })
    this.error = makeError
    this.#isAsking = true
    this.#parts.operations.refuse(makeError)
    this.#parts.readiness.refuse(makeError)
    const members = this.#parts.driver.core.mesh?.membership.members.values() ?? []
    const known = [holder, ...[...members].flatMap(({ addresses }) => addresses)].filter(Boolean)
    if (known.length > 0) this.formerPeers = known.slice(0, MAX_FORMER_PEERS)
    this.#parts.driver.leave()
    this.#parts.driver.after(NAME_AGAIN_MS, () => {
      if (this.#parts.closing.hasBegun) return
      this.#isAsking = false
      this.#parts.card.renew()
      this.#parts.enter()
    })
  }

  /** A member accepts this node, so the name is free. */
  confirm(): void {
    if (this.error === undefined || this.#parts.closing.hasBegun) return
    this.error = undefined
    this.#parts.operations.refuse(undefined)
    this.#parts.readiness.refuse(undefined)
    this.#parts.reporter.info(`the name ${this.#parts.card.name} is free again: this node has joined`)
  }
}
