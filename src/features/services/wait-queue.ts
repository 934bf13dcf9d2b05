/**
 * A queue of calls that wait for the same members, oldest first. It is a linked list, because calls can be
 * removed from anywhere, and refused calls are reinserted at their original position.
 */

export interface WaitQueueNode<T extends WaitQueueNode<T>> {
  /** Sequence number, which orders the calls by age. */
  readonly number: number
  line: WaitQueue<T> | undefined
  before: T | undefined
  behind: T | undefined
}

export class WaitQueue<T extends WaitQueueNode<T>> {
  first: T | undefined
  last: T | undefined
  size = 0
  /** True if the previous call in this queue was shed (V8). */
  isShedding = false
  /** For read-ahead calls: replaces the first call's `number` when queues compete, so that they alternate. */
  turn: number | undefined
  /**
   * Search hint. Refusals arrive in order, so the next requeued call probably belongs right after this one.
   */
  #lastRequeued: T | undefined

  add(item: T): void {
    const before = this.#predecessorOf(item)
    item.line = this
    this.size += 1
    this.#link(item, before === undefined ? this.first : before.behind)
    this.#link(before, item)
  }

  remove(item: T): void {
    this.size -= 1
    if (this.#lastRequeued === item) this.#lastRequeued = item.before
    this.#link(item.before, item.behind)
    item.line = item.before = item.behind = undefined
  }

  all(): T[] {
    const items: T[] = []
    for (let item = this.first; item !== undefined; item = item.behind) items.push(item)
    return items
  }

  #predecessorOf(item: T): T | undefined {
    if (this.last === undefined || this.last.number < item.number) return this.last
    let before = this.#lastRequeued ?? this.first
    while (before?.behind !== undefined && before.behind.number < item.number) before = before.behind
    while (before !== undefined && before.number > item.number) before = before.before
    this.#lastRequeued = item
    return before
  }

  #link(before: T | undefined, behind: T | undefined): void {
    if (before === undefined) this.first = behind
    else before.behind = behind
    if (behind === undefined) this.last = before
    else behind.before = before
  }
}
