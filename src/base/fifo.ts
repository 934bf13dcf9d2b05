/**
 * A queue. `shift` of an array copies all items when there are more than some thousands.
 */

export class Fifo<T> {
  #incoming: T[] = []
  /** In reverse order. */
  #outgoing: T[] = []

  get size(): number {
    return this.#incoming.length + this.#outgoing.length
  }

  get first(): T | undefined {
    return this.#outgoing.at(-1) ?? this.#incoming[0]
  }

  push(item: T): void {
    this.#incoming.push(item)
  }

  shift(): T | undefined {
    if (this.#outgoing.length === 0)
      [this.#outgoing, this.#incoming] = [this.#incoming.reverse(), this.#outgoing]
    return this.#outgoing.pop()
  }

  /** Removes all items, and returns them in their order. */
  takeAll(): T[] {
    return this.#outgoing.splice(0).reverse().concat(this.#incoming.splice(0))
  }
}
