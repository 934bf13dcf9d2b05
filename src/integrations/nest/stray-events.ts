/**
 * Warns once about an emit that only a `@MessagePattern` could handle. Nest's own transports run that
 * handler, but here it is a verb, which gets no events.
 */

import { Logger } from '@nestjs/common'
import type { Client, Node } from '../../assembly.ts'
import { topicOf } from './packets.ts'

const MAX_PATTERNS = 1000

export class StrayEvents {
  readonly #node: Node | Client
  /** The emits of each pattern. Infinity after its warning. */
  readonly #counts = new Map<string, number>()

  constructor(node: Node | Client) {
    this.#node = node
  }

  /** A service may start later, so this looks at the emits 1, 2, 4 and so on. */
  note(pattern: string): void {
    const count = (this.#counts.get(pattern) ?? (this.#counts.size < MAX_PATTERNS ? 0 : Infinity)) + 1
    if (count < Infinity) this.#counts.set(pattern, count)
    if (Number.isInteger(Math.log2(count))) this.#check(pattern).catch(() => {})
  }

  async #check(pattern: string): Promise<void> {
    const node = this.#node
    const members = 'members' in node ? node.members() : (await node.status()).peers
    const isVerb = members.some(({ handles }) => handles.includes(pattern))
    const filters = members
      .flatMap(({ announced }) => announced['zmqnet.groups'] ?? [])
      .map((group) => group[1])
    if (!isVerb || filters.includes(topicOf(pattern)) || this.#counts.get(pattern) === Infinity) return
    this.#counts.set(pattern, Infinity)
    const text = `"${pattern}" has a @MessagePattern, which gets no events; use send() or @EventPattern`
    new Logger('ZmqnetClient').warn(text)
  }
}
