/**
 * Flow control for the long polls of watches (P19). One write can answer thousands of polls at once, and
 * their replies would block the link for calls and lock renewals. So the open polls share a budget. A poll
 * whose changes exceed its share learns only their size, and fetches them at the pace of the link.
 */

import { TimeBudget } from '../../../base/time-budget.ts'
import type { CallOptions, HandlerContext } from '../../../node/api/messages.ts'
import { ConcurrencyLimiter } from '../caller/concurrency-limiter.ts'
import { type RequestTransport, RetryingRequester, type StoreHost } from '../caller/retry.ts'
import { type AttemptLimits, isWatchPoll, type Kind, type Reply, type Request } from '../protocol/messages.ts'

const BUDGET_BYTES = 512 * 1024
const MIN_SHARE_BYTES = 512
/** A header, because the tuple of the request ends in an optional field. Releases before 0.10 ignore it. */
const SHARE_HEADER = 'zmqnet.share'

export class ChangeFetcher {
  readonly #host: StoreHost
  readonly #limiter: ConcurrencyLimiter
  #polls = 0

  constructor(host: StoreHost, transport: RequestTransport) {
    // Each poll has a signal of its own, which aborts when the host closes.
    const { signal: ended } = new AbortController()
    const requester = new RetryingRequester(host, transport, ended)
    this.#host = host
    this.#limiter = new ConcurrencyLimiter({ requester, ended, waitingBytes: 0 })
  }

  /** `send` makes one call with the given options. Other requests than polls pass unchanged. */
  attempt<Result extends Reply<Kind>>(
    request: Request<Kind>,
    limits: AttemptLimits,
    send: (options?: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    return isWatchPoll(request) ? this.#poll(request, limits, send) : send()
  }

  async #poll<Result extends Reply<Kind>>(
    { waitMs }: Request<'changes'>,
    { signal, maxBytes = Number.POSITIVE_INFINITY }: AttemptLimits,
    send: (options?: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    const limits = { action: 'watch', time: new TimeBudget(this.#host.now + waitMs), signal }
    this.#polls += 1
    try {
      const share = Math.min(maxBytes, Math.max(MIN_SHARE_BYTES, Math.floor(BUDGET_BYTES / this.#polls)))
      const reply = await send({ headers: { [SHARE_HEADER]: String(share) } })
      const { deferredBytes: bytes } = reply as Reply<'changes'>
      if (bytes === undefined || bytes > maxBytes) return reply
      let fetched: Promise<Result> | undefined
      // A poll whose turn does not come ends without changes, so that its watch asks again.
      return await this.#limiter
        .run({ limits, bytes }, () => (fetched = send()))
        .catch(() => fetched ?? { ...reply, deferredBytes: undefined })
    } finally {
      this.#polls -= 1
    }
  }
}

/** Returns the share that the caller of a poll has stated, if any. */
export function readShare({ headers }: HandlerContext): number | undefined {
  return Number(headers[SHARE_HEADER]) || undefined
}

/** Replaces changes above `maxBytes` with their size. The cursor of the watch then stays where it is. */
export function deferLarge<Result extends Reply<Kind>>(
  request: Request<Kind>,
  reply: Result,
  maxBytes: number | undefined,
): Result {
  if (maxBytes === undefined || !isWatchPoll(request) || request.generation === undefined) return reply
  let deferredBytes = 0
  for (const { writes } of (reply as Reply<'changes'>).revisions)
    for (const { key, value } of writes) deferredBytes += key.length + (value?.length ?? 0)
  if (deferredBytes <= maxBytes) return reply
  return { ...reply, revisions: [], revision: request.after, generation: request.generation, deferredBytes }
}
