/**
 * Who can do work now, as the cards of the live members say (V1), and news of every change.
 */

import type { PeerView } from '../../node/api/views.ts'
import type { Host } from '../../node/host.ts'

const CHANGES = [
  'member:joined',
  'member:changed',
  'member:forgotten',
  'peer:alive',
  'peer:suspect',
  'peer:dead',
  'peer:left',
  'peer:busy',
  'peer:hung',
  'peer:restarted',
  'link:up',
  'link:down',
] as const

export class Members {
  readonly #host: Host
  readonly #listeners: (() => void)[] = []

  constructor(host: Host) {
    this.#host = host
    for (const kind of CHANGES) host.on(kind, () => this.changed())
  }

  /** Calls `listener` after each change of a member that may concern its work. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** This node itself has changed. */
  changed(): void {
    for (const listener of this.#listeners) listener()
  }

  /**
   * The members that get new work with this verb, this node included. A busy one gets it only when all of
   * them are busy: a handler that computes for long makes its node busy, and such a farm must go on.
   */
  able(verb: string): readonly PeerView[] {
    const able = this.#handling(verb).filter((member) => whyNot(member) === undefined)
    const calm = able.filter(({ busy }) => !busy)
    return calm.length > 0 ? calm : able
  }

  /** Why no member gets new work with this verb. */
  whyNone(verb: string): string {
    const [first, ...others] = this.#handling(verb)
    if (first === undefined) return 'no member handles it'
    const more = others.length === 0 ? '' : `, and ${others.length} more cannot either`
    return `"${first.name}" handles it, but ${whyNot(first) ?? 'takes no work'}${more}`
  }

  #handling(verb: string): readonly PeerView[] {
    return this.#host.members().filter(({ handles }) => handles.includes(verb))
  }
}

/** The key of the limits on a card: how many calls of a verb the member runs at the same time. */
export const LIMITS = 'concurrency'

/** The limit that a member states for a verb. */
export function limitOf(member: PeerView, verb: string): number {
  const limit = statedBy(member, LIMITS, verb)
  return typeof limit === 'number' && limit >= 1 ? limit : Number.POSITIVE_INFINITY
}

/** What the card of a member says about a verb or a task. Another process wrote it, so it may be anything. */
export function statedBy({ announced }: PeerView, key: string, name: string): unknown {
  const values: unknown = announced[key]
  if (typeof values !== 'object' || values === null || !Object.hasOwn(values, name)) return undefined
  return (values as Readonly<Record<string, unknown>>)[name]
}

function whyNot({ state, hung, link }: PeerView): string | undefined {
  if (state !== 'alive') return state === 'left' ? 'has left' : `is ${state}`
  if (hung) return 'hangs'
  return link === 'open' ? undefined : 'has no link to this node'
}
