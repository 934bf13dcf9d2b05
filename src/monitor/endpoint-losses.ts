/**
 * Tracks how recent the losses of MQTT endpoints are. Their statistics have counts but no timestamps, so a
 * loss is dated by the first view that shows its count.
 */

import type { Endpoint } from './mesh.ts'

export interface Loss {
  readonly member: string
  readonly kind: 'dropped' | 'gaps'
  readonly count: number
  /** Time since the first view with this count. */
  readonly agoMs: number
}

export class MqttLossTracker {
  /** At most two entries per member. */
  readonly #seen = new Map<string, Omit<Loss, 'agoMs'> & { readonly at: number }>()

  /** A member that misses a view keeps its entries, so that its old losses are not reported as new. */
  update(endpoints: readonly Endpoint[], members: readonly { readonly name: string }[], now: number): Loss[] {
    for (const { member, ...counts } of endpoints)
      for (const kind of ['dropped', 'gaps'] as const) {
        const [key, count] = [`${member} ${kind}`, counts[kind]]
        if (this.#seen.get(key)?.count !== count) this.#seen.set(key, { member, kind, count, at: now })
      }
    const names = new Set(members.map(({ name }) => name))
    for (const [key, { member, count }] of this.#seen)
      if (count === 0 || !names.has(member)) this.#seen.delete(key)
    return Array.from(this.#seen.values(), ({ at, ...loss }) => ({ ...loss, agoMs: now - at }))
  }
}
