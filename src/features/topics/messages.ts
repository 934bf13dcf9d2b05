/**
 * What nodes and clients say to each other about topics. message.ts packs the published messages themselves.
 */

import * as shape from '../../base/shapes.ts'
import type { PublishOptions } from './api.ts'
import { filterFault, topicFault } from './filters.ts'
import type { GapReason } from './log.ts'
import { isCount } from './message.ts'

const { anything, bytes, count, flag, listOf, number, optional, orElse, record, text, tuple, where } = shape
const topic = where<string>((body) => topicFault(body) === undefined)
const filter = where<string>((body) => filterFault(body) === undefined)

/** Published messages, one way. The body is what `packMessages` makes. */
export const MESSAGES = 'zmqnet.topics.messages'

/** A node says what it subscribes to (T1). The reply is a `Clock`. */
export const FILTERS = 'zmqnet.topics.filters'
/** Asks a peer for the same. */
export const WISHES = 'zmqnet.topics.wishes'
export const Wishes = tuple({
  incarnation: count,
  filters: listOf(filter),
  isKeeper: flag,
  revision: orElse(count, 0),
})
export type Wishes = shape.TypeOf<typeof Wishes>

/** The time of a node, and the incarnation whose clock that is. */
export const Clock = record({ now: count, clock: count })
export type Clock = shape.TypeOf<typeof Clock>

/** A node says how far some streams of a publisher are (T4). */
export const HEADS = 'zmqnet.topics.heads'
export const Heads = tuple({
  publisher: text,
  incarnation: count,
  heads: listOf(tuple({ topic, last: count })),
  /** The receiver may have missed messages on topics that the publisher has forgotten. */
  isForgotten: flag,
  /** No more messages will come (T7). */
  isEnd: flag,
})
export type Heads = shape.TypeOf<typeof Heads>

/** A subscriber asks for what it lacks (T3). With `first` 0, `since` and `history` say where it begins. */
export const FETCH = 'zmqnet.topics.fetch'
export const Fetch = tuple({
  publisher: text,
  incarnation: count,
  wishes: listOf(
    orElse(tuple({ topic: text, first: count, to: count, since: number, history: count }), null),
  ),
  /** The incarnation of the receiver to whose clock `since` refers. */
  clock: count,
})
export type Fetch = shape.TypeOf<typeof Fetch>

/** Where a wish begins, how far its stream is, and why messages are missing; null for an unknown stream. */
const FetchAnswer = orElse(tuple({ start: count, last: count, reason: text as shape.Shape<GapReason> }), null)
export type FetchAnswer = shape.TypeOf<typeof FetchAnswer>
/** It has no answers when the fetch referred to another clock. */
export const Fetched = record({
  now: count,
  clock: count,
  answers: optional(listOf(FetchAnswer)),
  messages: optional(bytes),
})
export type Fetched = shape.TypeOf<typeof Fetched>

/** What a client asks of its node (T5). The node checks the user's arguments as it checks its own. */
export const ClientPublish = tuple({
  topic: anything as shape.Shape<string>,
  options: anything as shape.Shape<PublishOptions>,
  value: anything,
})
export const ClientSubscribe = tuple({
  id: anything,
  filter: anything as shape.Shape<string>,
  history: anything as shape.Shape<number>,
  /** The first item that the client lacks; or its handler still runs, or its subscription has ended. */
  next: orElse(
    where<number | 'busy' | 'end'>((body) => isCount(body) || body === 'busy' || body === 'end'),
    0,
  ),
})
export type ClientSubscribe = shape.TypeOf<typeof ClientSubscribe>
