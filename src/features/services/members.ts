/**
 * Determines from node metadata which members can currently handle a verb (V1), and notifies listeners of
 * every membership change.
 */

import type { PeerView } from '../../node/api/views.ts'
import { cannot } from '../../node/facades/checks.ts'
import { CLOSING } from '../../node/facades/wire.ts'
import type { Host } from '../../node/host.ts'
import { MEMBER_CHANGES } from '../../node/host.ts'

export class ServiceMembership {
  readonly #host: Host<'members' | 'identity'>
  readonly #listeners: (() => void)[] = []

  constructor(host: Host<'members' | 'identity'>) {
    this.#host = host
    for (const kind of MEMBER_CHANGES) host.on(kind, () => this.changed())
    host.onNameChange(() => this.changed())
  }

  /** Calls `listener` after each member change that may affect routing. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Notifies the listeners. Also called when this node's own handlers or state change. */
  changed(): void {
    for (const listener of this.#listeners) listener()
  }

  /** Returns the reason why no member accepts calls of this verb, for error messages and events. */
  whyNone(verb: string): string {
    const [first, ...others] = this.handling(verb)
    if (first === undefined) return 'no member handles it'
    const more = others.length === 0 ? '' : `, and ${others.length} more cannot either`
    return `"${first.name}" handles it, but ${whyNot(first) ?? 'takes no work'}${more}`
  }

  /** True if a live member handles this verb, but the link to it is not open yet. */
  isLinking(verb: string): boolean {
    return this.handling(verb).some(({ state, link }) => state === 'alive' && link !== 'open')
  }

  /** Returns the members that handle a verb. A closing node is included only if no other is available. */
  handling(verb: string, members = this.#host.members('last-known')): readonly PeerView[] {
    const all = members.filter(({ handles }) => handles.includes(verb))
    const staying = all.filter(({ announced }) => announced[CLOSING] !== true)
    return staying.some((member) => whyNot(member) === undefined) ? staying : all
  }
}

/** The metadata key under which a member announces its concurrency limits, by verb. */
export const LIMITS = 'concurrency'

/** Returns a member's concurrency limit for a verb, or Infinity if it announces none. */
export function limitOf(member: PeerView, verb: string): number {
  const limit = statedBy(member, LIMITS, verb)
  return typeof limit === 'number' && limit >= 1 ? limit : Number.POSITIVE_INFINITY
}

/** Returns a member's metadata for a verb or task. The value comes from a peer and is not validated. */
export function statedBy({ announced }: PeerView, key: string, name: string): unknown {
  const values: unknown = announced[key]
  if (typeof values !== 'object' || values === null || !Object.hasOwn(values, name)) return undefined
  return (values as Readonly<Record<string, unknown>>)[name]
}

export type Labels = Readonly<Record<string, string>>

/** Throws INVALID_ARGUMENT. */
export function checkWhere(action: string, where: Labels): void {
  const isMap = typeof where === 'object' && where !== null && !(Symbol.iterator in where)
  if (isMap && Object.values(where).every((each) => typeof each === 'string')) return
  throw cannot(action, '"where" must have a string for each label, such as { zone: "a" }')
}

export function hasLabels(labels: Labels, where: Labels): boolean {
  return Object.entries(where).every(([key, value]) => labels[key] === value)
}

/** True if the member can accept new calls of this verb. */
export function isAble(member: PeerView | undefined, verb: string): boolean {
  return member !== undefined && whyNot(member) === undefined && member.handles.includes(verb)
}

function whyNot({ state, hung, link }: PeerView): string | undefined {
  if (state !== 'alive') return state === 'left' ? 'has left' : `is ${state}`
  if (hung) return 'hangs'
  return link === 'open' ? undefined : 'has no link to this node'
}
