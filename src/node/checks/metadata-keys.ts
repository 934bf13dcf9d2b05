/**
 * Users and features announce values in the same node metadata. A user key that could collide with a feature
 * key is escaped with a prefix.
 */

import type { BodyValue } from '../api/messages.ts'
import type { PeerView } from '../api/views.ts'

/** The feature keys without a prefix. All others begin with "zmqnet.". */
const PLAIN_KEYS = ['handles', 'concurrency', 'needs', 'tasks', 'documents'] as const
const ESCAPE = 'zmqnet.user.'

export type FeatureKey = (typeof PLAIN_KEYS)[number] | `zmqnet.${string}`

/** A smaller value that replaces a feature's announced value when the metadata runs out of space. */
export interface Fallback {
  readonly value: BodyValue
  onShrunk(): void
}

/** Returns the metadata key for a user key. */
export function escapedKey(key: string): string {
  return key.startsWith('zmqnet.') || PLAIN_KEYS.some((each) => each === key) ? ESCAPE + key : key
}

/** Returns a member as users see it: user keys are unescaped, and shadow feature keys of the same name. */
export function withUsersKeys(view: PeerView): PeerView {
  const entries = Object.entries(view.announced)
  const escaped = entries.filter(([key]) => key.startsWith(ESCAPE))
  if (escaped.length === 0) return view
  const restored = escaped.map(([key, value]) => [key.slice(ESCAPE.length), value])
  return {
    ...view,
    announced: Object.fromEntries([...entries.filter(([key]) => !key.startsWith(ESCAPE)), ...restored]),
  }
}
