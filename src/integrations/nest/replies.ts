/**
 * Turns the Observable of a controller into the reply of a call, or the items of a stream.
 */

import { Observable, of, Subject, takeUntil, takeWhile } from 'rxjs'
import type { BodyValue } from '../../node/api/messages.ts'
import { listenTo, Wakeup } from '../../node/facades/async.ts'
import { VALUES } from './packets.ts'

/** An Observable has no backpressure, so up to this many values are buffered for a slow reader. */
export const MAX_WAITING_VALUES = 100_000

/** Emits when the signal has aborted. */
export function abortOf(signal: AbortSignal): Observable<unknown> {
  return signal.aborted
    ? of(signal.reason)
    : new Observable((to) => listenTo([signal], () => to.next(signal.reason)))
}

/** Resolves with the only value, if any. Several are an error, unless they come at once and `takesList`. */
export function replyOf(
  pattern: string,
  values: Observable<BodyValue>,
  takesList: boolean,
): Promise<BodyValue> {
  return new Promise((resolve, reject) => {
    const seen: BodyValue[] = []
    const remedy = `list it in the option "streams" of the ZmqnetClient`
    const refuse = (): void => {
      reject(new Error(`The pattern "${pattern}" gave several values; ${remedy}`))
      stop.next()
    }
    const stop = new Subject<void>()
    const next = (value: BodyValue): void => {
      if (seen.push(value) > (takesList ? MAX_WAITING_VALUES : 1)) refuse()
      else if (seen.length === 2) void Promise.resolve().then(refuse)
    }
    // A list would turn undefined into null, but a field keeps it.
    const complete = (): void =>
      resolve(seen.length > 1 ? { [VALUES]: seen.map((value) => ({ value })) } : seen[0])
    values.pipe(takeUntil(stop)).subscribe({ next, error: reject, complete })
  })
}

/** Yields all buffered values before throwing an error. Aborting or leaving the loop unsubscribes. */
export async function* itemsOf(
  values: Observable<BodyValue>,
  signal: AbortSignal,
): AsyncGenerator<BodyValue> {
  let waiting: BodyValue[] = []
  let end: { readonly error?: unknown } | undefined
  const changed = new Wakeup()
  const finish = (how: NonNullable<typeof end>): void => {
    end ??= how
    changed.wake()
  }
  const enqueue = (value: BodyValue): boolean => {
    if (waiting.push(value) < MAX_WAITING_VALUES) changed.wake()
    else
      finish({ error: new Error(`${MAX_WAITING_VALUES} values wait for the reader; emit them more slowly`) })
    return end === undefined
  }
  const subscription = values
    .pipe(takeWhile(enqueue))
    .subscribe({ error: (error) => finish({ error }), complete: () => finish({}) })
  signal.addEventListener('abort', () => finish({ error: signal.reason }))
  try {
    while (waiting.length > 0 || end === undefined) {
      const ready = waiting
      waiting = []
      if (ready.length > 0) yield* ready
      else await changed.wait()
    }
    if ('error' in end) throw end.error
  } finally {
    subscription.unsubscribe()
  }
}
