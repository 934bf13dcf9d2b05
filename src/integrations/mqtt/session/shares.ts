/**
 * Shared subscriptions (Q10). Each one pins this node in a subscription group of the mesh, and is a worker of
 * that group while its device is connected. The group, not this code, picks the recipient of a message.
 */

import { createHash } from 'node:crypto'
import type { EndpointAbout, GroupGap, TopicsForEndpoints } from '../../../features/topics/api.ts'
import { validateGroupName } from '../../../node/facades/checks.ts'
import type { Host } from '../../../node/host.ts'
import type { Message, Outcome, Qos } from '../codec/message.ts'
import { shareOf } from '../filters.ts'
import type { Limits } from '../limits.ts'
import { type EndpointReporter, quoted } from '../reports.ts'
import type { MqttSession, Subscription } from './session.ts'

/** Size of a group in the node metadata, excluding its name and filter. */
const GROUP_OVERHEAD_BYTES = 16
/** Time allowed for a moving device or session to join its groups at the new node. */
const LINGER_MS = 3000

export interface SharesDeps {
  readonly host: Host<'calls'>
  readonly topics: TopicsForEndpoints
  readonly reports: EndpointReporter
  readonly limits: Limits
  /** Names of the groups that devices may share with programs. */
  readonly groups: readonly string[]
  /** Returns undefined if the message cannot be sent over MQTT. */
  messageOf(value: unknown, about: EndpointAbout): Message | undefined
}

interface Share {
  readonly group: string
  readonly filter: string
  readonly subscription: Subscription
  unpin: (() => void) | undefined
  /** Abort to remove this worker from the group. */
  membership: AbortController | undefined
}

/** A group's quota usage at this endpoint, charged to the user who subscribed first. */
interface Usage {
  subscriptions: number
  readonly bytes: number
  readonly user: string | undefined
  /** True if the group uses the node's reserve, and so does not count toward the endpoint's limits. */
  readonly isOverLimit: boolean
}

export class SharedSubscriptions {
  readonly #deps: SharesDeps
  readonly #bySession = new Map<MqttSession, Map<Subscription, Share>>()
  /** By group name and filter. */
  readonly #groups = new Map<string, Usage>()

  constructor(deps: SharesDeps) {
    this.#deps = deps
  }

  /** Returns the reason if the subscription is refused. */
  add(shared: string, subscription: Subscription): string | undefined {
    const { topics, groups } = this.#deps
    const { name, filter } = shareOf(shared) as { name: string; filter: string }
    const isNamed = groups.includes(name)
    const group = isNamed ? name : deviceGroupOf(name)
    const share: Share = { group, filter, subscription, unpin: undefined, membership: undefined }
    const { session } = subscription
    const usage = this.#groups.get(keyOf(share)) ?? this.#admit(share, isNamed)
    if (typeof usage === 'string') return usage
    try {
      share.unpin = topics.pin(filter, group, { name: tenantOf(usage.user), isOverLimit: usage.isOverLimit })
    } catch (error) {
      return (error as Error).message
    }
    usage.subscriptions += 1
    this.#groups.set(keyOf(share), usage)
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
    const usage = this.#groups.get(keyOf(share)) as Usage
    usage.subscriptions -= 1
    if (usage.subscriptions === 0) this.#groups.delete(keyOf(share))
  }

  /** Starts a worker for each shared subscription, or just for `only`. Rejects if a group refuses. */
  async join(session: MqttSession, maxInFlight: number, only?: Subscription): Promise<void> {
    const shares = this.#of(session).filter(({ subscription }) => (only ?? subscription) === subscription)
    const slots = Math.min(this.#deps.limits.sharedSlots, maxInFlight)
    await Promise.all(shares.map((share) => share.membership ?? this.#join(share, slots)))
  }

  /** Stops the session's workers. The device can still acknowledge messages that it already has. */
  leave(session: MqttSession): void {
    for (const share of this.#of(session)) {
      share.membership?.abort()
      share.membership = undefined
    }
  }

  /** Keeps a moving session's groups pinned for LINGER_MS, so that the new node gets their backlog. */
  linger(session: MqttSession): void {
    for (const share of this.#of(session)) {
      const { unpin } = share
      share.unpin = undefined
      if (unpin !== undefined) this.#deps.host.after(LINGER_MS, unpin)
    }
  }

  /** Called after the drain. No successor took these subscriptions, so their groups need not wait. */
  unpinAll(): void {
    for (const share of [...this.#bySession.keys()].flatMap((session) => this.#of(session))) {
      share.unpin?.()
      share.unpin = undefined
    }
  }

  #of(session: MqttSession): Share[] {
    return [...(this.#bySession.get(session)?.values() ?? [])]
  }

  async #join(share: Share, concurrency: number): Promise<void> {
    const { topics, reports } = this.#deps
    const { group, filter } = share
    share.membership = new AbortController()
    const { signal } = share.membership
    const onGap = ({ reason, from }: GroupGap): void => {
      if (reason !== 'expired')
        reports.gap(`messages of ${from} for the group ${quoted(group)} are missing (${reason})`)
    }
    const onMessage = (value: unknown, about: EndpointAbout) => this.#deliver(share, value, about)
    const options = { group, concurrency, attempts: 1, onGap, signal, isDevice: true }
    const worker = await topics.join(filter, onMessage, options)
    worker.setOffered(true)
  }

  async #deliver({ subscription }: Share, value: unknown, about: EndpointAbout): Promise<void> {
    const { host, messageOf } = this.#deps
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

  /** Checks the quota; a string is a refusal. A user within 1/8 of `sharedBytes` may use the reserve. */
  #admit(share: Share, isNamed: boolean): Usage | string {
    const { sharedBytes, namedSharedBytes } = this.#deps.limits
    const [maxBytes, fewBytes] = [isNamed ? namedSharedBytes : sharedBytes, sharedBytes / 8]
    const { user } = share.subscription.session
    const bytes = bytesOf(share)
    const bytesWith = (counts: (usage: Usage) => boolean): number =>
      [...this.#groups.values()].reduce((sum, usage) => sum + (counts(usage) ? usage.bytes : 0), bytes)
    const isOverLimit = bytesWith((usage) => !usage.isOverLimit) > maxBytes
    if (!isOverLimit || bytesWith((usage) => usage.user === user) <= fewBytes)
      return { subscriptions: 0, bytes, user, isOverLimit }
    const remedy = bytes > fewBytes ? 'use a shorter filter' : 'use fewer, with wildcards'
    return (
      `the names and filters of the shared subscriptions here would have more than ${maxBytes} bytes, and ` +
      `those of ${tenantOf(user)} more than ${fewBytes}; ${remedy}, or use another node`
    )
  }
}

/** Devices choose their own client ids, so all anonymous devices count as one tenant. */
function tenantOf(user: string | undefined): string {
  return user === undefined ? 'the anonymous MQTT user' : `the MQTT user ${JSON.stringify(user)}`
}

/** Returns the name of a device-only group. MQTT names that are not valid group names are hashed. */
function deviceGroupOf(name: string): string {
  const isValid = validateGroupName(name) === undefined
  return `$${isValid ? name : createHash('sha256').update(name).digest('base64url')}`
}

function keyOf({ group, filter }: Share): string {
  return `${group} ${filter}`
}

function bytesOf(share: Share): number {
  return Buffer.byteLength(keyOf(share)) + GROUP_OVERHEAD_BYTES
}
