/**
 * Tracks the subscriptions and groups that need a handover, so that its receiver can detect a loss (T22). Any
 * replica of a group can confirm for the group. A replica that joins later does not get the messages.
 */

import type { Host } from '../../../node/host.ts'
import { GROUPS, Listing } from '../groups/messages.ts'
import type { SubscriberNode } from '../publishing/subscriber-node.ts'

export class HandoverDependents {
  /** The nodes of each group or subscriber for which no node has confirmed the messages yet. */
  readonly #waiting = new Map<string, Set<SubscriberNode>>()

  add(host: Host<'members'>, subscriber: SubscriberNode, filter: string): void {
    const { name } = subscriber
    const member = host.peer(name) ?? host.members().find((each) => each.name === name)
    const listed: unknown = member?.announced[GROUPS]
    const listings = Array.isArray(listed) ? listed.flatMap((body) => Listing.decode(body) ?? []) : []
    const groups = listings.filter((each) => each.filter === filter).map((each) => `${each.name} ${filter}`)
    for (const key of groups.length > 0 ? groups : [name])
      this.#waiting.set(key, (this.#waiting.get(key) ?? new Set()).add(subscriber))
  }

  confirm(subscriber: SubscriberNode): void {
    for (const [key, nodes] of this.#waiting) if (nodes.has(subscriber)) this.#waiting.delete(key)
  }

  /** Removes a node. Returns true if it was the last one of a group or subscriber that is still waiting. */
  remove(subscriber: SubscriberNode): boolean {
    const left = [...this.#waiting.values()].filter((nodes) => nodes.delete(subscriber))
    return left.some(({ size }) => size === 0)
  }
}
