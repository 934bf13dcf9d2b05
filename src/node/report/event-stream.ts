/**
 * Delivers events to listeners and async iterators. Each iterator has its own bounded queue, so a slow reader
 * uses limited memory. After an overflow, it gets an `events:lost` event with the number dropped.
 */

import { cannot } from '../../base/wording.ts'
import type { EventOf, ListenedKind, NodeEvent } from '../api/events.ts'
import { catchRejection, detached } from '../async/detached.ts'
import { DONE, PullIterator } from '../async/iterator.ts'
import { EVENT_NAMES } from './event-text.ts'

/** Maximum queued events per reader. At a few hundred bytes each, this is well below 1 MiB. */
const MAX_WAITING = 1024

/** The queue of one async iterator. */
interface Reader {
  readonly waiting: NodeEvent[]
  lost: number
  readonly wake: () => void
}

/** A listener for the events of one kind. */
interface Listener {
  readonly kind: ListenedKind
  readonly call: (event: never) => void
}

/** All readers and listeners of one node's events. */
export class EventStream {
  readonly #readers = new Set<Reader>()
  readonly #listeners = new Set<Listener>()
  readonly #onFailure: (kind: ListenedKind, error: unknown) => void
  #isEnded = false

  /** `onFailure` is called when a listener throws or rejects. */
  constructor(onFailure: (kind: ListenedKind, error: unknown) => void) {
    this.#onFailure = onFailure
  }

  push(event: NodeEvent): void {
    for (const reader of this.#readers) {
      if (reader.waiting.length < MAX_WAITING) reader.waiting.push(event)
      else reader.lost += 1
      reader.wake()
    }
    this.notify(event)
  }

  /** Passes an event only to the listeners. */
  notify(event: NodeEvent): void {
    for (const { kind, call } of this.#listeners) {
      if (kind !== event.kind) continue
      try {
        catchRejection(detached(call, event as never), (error) => this.#onFailure(kind, error))
      } catch (error) {
        this.#onFailure(kind, error)
      }
    }
  }

  /** True if a listener is registered for this kind. Iterators do not count. */
  isHeard(kind: NodeEvent['kind']): boolean {
    return [...this.#listeners].some((listener) => listener.kind === kind)
  }

  /** Returns a function that removes the listener. */
  on<K extends ListenedKind>(kind: K, call: (event: EventOf<K>) => void): () => void {
    if (typeof call !== 'function') throw cannot(`listen to "${kind}"`, 'the listener must be a function')
    EVENT_NAMES.check(String(kind))
    const listener = { kind, call }
    if (!this.#isEnded) this.#listeners.add(listener)
    return () => {
      this.#listeners.delete(listener)
    }
  }

  /** Returns an iterator over all future events. */
  read(): AsyncIterableIterator<NodeEvent> {
    const reader: Reader = { waiting: [], lost: 0, wake: () => events.wake() }
    const events = new PullIterator<NodeEvent>({
      take: () => this.#take(reader),
      end: () => void this.#readers.delete(reader),
    })
    this.#readers.add(reader)
    return events
  }

  #take(reader: Reader): IteratorResult<NodeEvent, undefined> | undefined {
    const event = reader.waiting.shift()
    if (event !== undefined) return { done: false, value: event }
    const count = reader.lost
    reader.lost = 0
    if (count > 0) return { done: false, value: { kind: 'events:lost', count } }
    return this.#isEnded ? DONE : undefined
  }

  end(): void {
    this.#isEnded = true
    for (const { wake } of this.#readers) wake()
    this.#listeners.clear()
  }
}
