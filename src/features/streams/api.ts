/**
 * What users see of streams.
 */

import type { BodyValue, StreamOptions } from '../../node/api/messages.ts'
import type { AnyContract, Arguments, BodyOf, ReplyOf, VerbOf } from '../services/api.ts'

/** What the reader of a verb gets: the items of the async iterable that it returns, or its reply. */
export type ItemOf<Contract, Verb extends keyof Contract> = 0 extends 1 & ReplyOf<Contract, Verb>
  ? BodyValue
  : ReplyOf<Contract, Verb> extends AsyncIterable<infer Item>
    ? Item
    : ReplyOf<Contract, Verb>

/** What clients and nodes can do with streams. */
export interface StreamsOfParty<Contract = AnyContract> {
  /**
   * Calls `verb`, and gives the items of its generator or Readable as they come. It starts when it is first
   * read. The loop ends normally only when the handler did; otherwise it gives what has arrived, and throws.
   * Leaving the loop ends the handler. An ordinary handler gives one item.
   */
  stream<Verb extends VerbOf<Contract>>(
    verb: Verb,
    ...rest: Arguments<BodyOf<Contract, Verb>, StreamOptions>
  ): AsyncIterableIterator<ItemOf<Contract, Verb>>
}
