/**
 * Shared subscriptions (Q10). Each keeps this node in a subscription group of the mesh, and is a member of it
 * while its device is connected. The groups decide who gets a message; nothing here chooses a device.
 */

import { createHash } from 'node:crypto'
import type { EndpointAbout, GroupGap, TopicsForEndpoints } from '../../../features/topics/api.ts'
import { groupFault, type Host } from '../../../node/host.ts'
import type { Message, Outcome, Qos } from '../codec/message.ts'
import { shareOf } from '../filters.ts'
import type { Limits } from '../limits.ts'
import { quoted, type Reports } from '../reports.ts'
import type { Session, Subscription } from './session.ts'

/** What a group takes on the card of the node beside its name and filter. */
const GROUP_BYTES = 16
/** A device or its session that moves has joined at the other node within this time. */
const MOVE_MS = 3000

export interface SharesParts {
  readonly host: Host
  readonly topics: TopicsForEndpoints
  readonly reports: Reports
  readonly limits: Limits
  /** The groups of programs that devices may join. */
  readonly groups: readonly string[]
  /** Undefined when devices cannot get it. */
  messageOf(value: unknown, about: EndpointAbout): Message | undefined
}

interface Share {
  readonly group: string
  readonly filter: string
  readonly subscription: Subscription
  unpin: (() => void) | undefined
  /** Makes its member leave. */
  membership: AbortController | undefined
}

export class Shares {
  readonly #parts: SharesParts
  readonly #bySession = new Map<Session, Map<Subscription, Share>>()
  /** How many subscriptions each group has here, by name and filter. */
  readonly #counts = new Map<string, number>()
  #bytes = 0

  constructor(parts: SharesParts) {
    this.#parts = parts
  }

  /** Returns why it is refused. */
  add(shared: string, subscription: Subscription): string | undefined {
    const { topics, limits, groups } = this.#parts
    const { name, filter } = shareOf(shared) as { name: string; filter: string }
    const isNamed = groups.includes(name)
    const group = isNamed ? name : deviceGroupOf(name)
    const share: Share = { group, filter, subscription, unpin: undefined, membership: undefined }
    const maxBytes = isNamed ? limits.namedSharedBytes : limits.sharedBytes
    if (!this.#counts.has(keyOf(share)) && this.#bytes + bytesOf(share) > maxBytes)
      return `the names and filters of the shared subscriptions here would have more than ${maxBytes} bytes`
    try {
      share.unpin = topics.pin(filter, group)
    } catch (error) {
      return (error as Error).message
    }
    this.#count(share, 1)
    const { session } = subscription
    this.#bySession.set(session, (this.#bySession.get(session) ?? new Map()).set(subscription, share))
    return undefined
  }

  delete(subscription: Subscription): void {
    const shares = this.#bySession.get(subscription.session)
    const share = shares?.get(subscription)
    if (share === undefined) return
    shares?.delete(subscription)
    if (shares?.size === 0) this.#bySession.delete(subscription.session)
    share.membership?.abort()
    share.unpin?.()
    this.#count(share, -1)
  }

  /** The device takes messages for these subscriptions. Rejects when a group refuses it. */
  async join(session: Session, maxInFlight: number, only?: Subscription): Promise<void> {
    const shares = this.#of(session).filter(({ subscription }) => (only ?? subscription) === subscription)
    const slots = Math.min(this.#parts.limits.sharedSlots, maxInFlight)
    await Promise.all(shares.map((share) => share.membership ?? this.#join(share, slots)))
  }

  /** The device gets no further messages. It can still acknowledge those that it has. */
  leave(session: Session): void {
    for (const share of this.#of(session)) {
      share.membership?.abort()
      share.membership = undefined
    }
  }

  /** The session ends here, and goes on at another node. Its groups keep their backlog for that one. */
  linger(session: Session): void {
    for (const share of this.#of(session)) {
      const { unpin } = share
      share.unpin = undefined
      if (unpin !== undefined) this.#parts.host.after(MOVE_MS, unpin)
    }
  }

  /** The drain is over, and no heir has taken these subscriptions. So their groups need not wait. */
  unpinAll(): void {
    for (const share of [...this.#bySession.keys()].flatMap((session) => this.#of(session))) {
      share.unpin?.()
      share.unpin = undefined
    }
  }

  #of(session: Session): Share[] {
    return [...(this.#bySession.get(session)?.values() ?? [])]
  }

  async #join(share: Share, concurrency: number): Promise<void> {
    const { topics, reports } = this.#parts
    const { group, filter } = share
    share.membership = new AbortController()
    const { signal } = share.membership
    const onGap = ({ reason, from }: GroupGap): void => {
      if (reason !== 'expired')
        reports.gap(`messages of ${from} for the group ${quoted(group)} are missing (${reason})`)
    }
    const onMessage = (value: unknown, about: EndpointAbout) => this.#deliver(share, value, about)
    const options = { group, concurrency, onGap, signal, isDevice: true }
    const member = await topics.join(filter, onMessage, options)
    member.setOffered(true)
  }

  async #deliver({ subscription }: Share, value: unknown, about: EndpointAbout): Promise<void> {
    const { host, messageOf } = this.#parts
    const { session, keepsRetain, ids } = subscription
    const message = messageOf(value, about)
    const outcome = await new Promise<Outcome>((settle) => {
      if (message === undefined) return settle('failed')
      if (session.outlet === undefined) return settle('returned')
      const qos = Math.min(subscription.qos, message.qos, 1) as Qos
      session.offer({ message, qos, retain: keepsRetain && message.isRetained, ids, settle })
    })
    if (outcome === 'returned') throw host.refusal('The device has not acknowledged it')
    if (outcome === 'failed') throw new Error(`The device ${quoted(session.id)} cannot take this message`)
  }

  #count(share: Share, change: 1 | -1): void {
    const key = keyOf(share)
    const before = this.#counts.get(key) ?? 0
    if (before + change === 0) this.#counts.delete(key)
    else this.#counts.set(key, before + change)
    if (before === 0 || before + change === 0) this.#bytes += change * bytesOf(share)
  }
}

/** MQTT allows more names than a group can have. */
function deviceGroupOf(name: string): string {
  return `$${groupFault(name) === undefined ? name : createHash('sha256').update(name).digest('base64url')}`
}

function keyOf({ group, filter }: Share): string {
  return `${group} ${filter}`
}

function bytesOf(share: Share): number {
  return Buffer.byteLength(keyOf(share)) + GROUP_BYTES
}
