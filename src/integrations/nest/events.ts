/**
 * Partitions the handlers of one event by group. Nest links all of them through `next`, and each handler
 * calls the next one, so each group needs a separate chain.
 */

import { isDeepStrictEqual } from 'node:util'
import type { MessageHandler } from '@nestjs/microservices'
import { cannot, isMetadataFull } from '../../base/wording.ts'
import type { GroupOptions } from '../../features/topics/api.ts'

const DEFAULT_CONCURRENCY = 100
/** The largest `prefetch` that a group accepts. */
const MAX_PREFETCH = 1024

/** The handlers that share one subscription. */
export interface Chain {
  readonly pattern: string
  readonly first: MessageHandler
  last: MessageHandler
  /** Undefined with `group: false`. */
  readonly options: GroupOptions | undefined
  /** The chain that contains the event's first handler. Undefined in that chain itself. */
  readonly main: Chain | undefined
}

type Defaults = Partial<Pick<GroupOptions, 'group' | 'concurrency' | 'prefetch'>>

/** Relinks the handlers into one chain per group. Throws if the first handler has no group. */
export function chainsOf(
  [pattern, head]: readonly [string, MessageHandler],
  server: Defaults,
  warn: (text: string) => void,
): Chain[] {
  // `queue` is the name that Nest's NATS transport uses.
  const groupOf = ({ extras }: MessageHandler): string | false | undefined =>
    extras?.group ?? extras?.queue ?? server.group
  const groupOfHead = groupOf(head)
  if (groupOfHead === undefined)
    throw cannot(`handle the event "${pattern}"`, `name the service in the options, as in { group: 'mail' }`)
  const chains = new Map<string | false, Chain>()
  for (const handler of unlinked(head)) {
    const group = groupOf(handler) ?? groupOfHead
    const { concurrency = server.concurrency ?? DEFAULT_CONCURRENCY, orderBy } = handler.extras ?? {}
    const prefetch = prefetchOf(handler.extras, `the event "${pattern}"`, warn) ?? server.prefetch ?? 0
    const options = group === false ? undefined : { group, concurrency, prefetch, orderBy }
    const chain = chains.get(group)
    if (chain === undefined) {
      chains.set(group, { pattern, first: handler, last: handler, options, main: chains.get(groupOfHead) })
      continue
    }
    chain.last.next = handler
    chain.last = handler
    if (!isDeepStrictEqual(options, chain.options))
      warn(
        `The handlers of the event "${pattern}" in the group "${group}" differ in concurrency, prefetch or ` +
          'orderBy, and those of the first apply; give them the same extras, or different groups',
      )
  }
  return [...chains.values()]
}

/** An invalid value only warns, because it may be meant for another transport, and 0.5 accepted it. */
export function prefetchOf(
  given: Pick<Defaults, 'prefetch'> | undefined,
  owner: string,
  warn: (text: string) => void,
): number | undefined {
  const prefetch = given?.prefetch
  if (prefetch === undefined) return undefined
  if (Number.isInteger(prefetch) && prefetch >= 0 && prefetch <= MAX_PREFETCH) return prefetch
  warn(`The "prefetch" of ${owner} is ignored, because it is not a whole number from 0 to ${MAX_PREFETCH}`)
  return undefined
}

/** Appends a chain whose subscription failed to the main chain, as in 0.5. Returns the warning. */
export function fallBack({ pattern, first, last, options }: Chain, main: Chain, cause: Error): string {
  main.last.next = first
  main.last = last
  const reason = isMetadataFull(cause)
    ? 'The group does not fit into the metadata of the node; use shorter patterns'
    : cause.message
  const group = options?.group ?? false
  return `The handlers of the event "${pattern}" in the group "${group}" run with its first one. ${reason}`
}

function unlinked(handler: MessageHandler): MessageHandler[] {
  const { next } = handler
  delete handler.next
  return next ? [handler, ...unlinked(next as MessageHandler)] : [handler]
}
