/**
 * Finds the items whose prefix a key has, with one lookup for each distinct length of a prefix.
 */

export class PrefixIndex<Item> {
  readonly #byLength = new Map<number, Map<string, Set<Item>>>()

  /** Returns a function that removes the item. */
  add(prefixes: readonly string[], item: Item): () => void {
    for (const prefix of prefixes) {
      const level = this.#byLength.get(prefix.length) ?? new Map<string, Set<Item>>()
      this.#byLength.set(prefix.length, level.set(prefix, (level.get(prefix) ?? new Set<Item>()).add(item)))
    }
    return () => {
      for (const prefix of prefixes) {
        const level = this.#byLength.get(prefix.length)
        const items = level?.get(prefix)
        if (items?.delete(item) && items.size === 0) level?.delete(prefix)
        if (level?.size === 0) this.#byLength.delete(prefix.length)
      }
    }
  }

  /** Calls `visit` once for each prefix of `key` under which an item was added. */
  find(key: string, visit: (item: Item) => void): void {
    for (const [length, level] of this.#byLength)
      if (length <= key.length) level.get(key.slice(0, length))?.forEach(visit)
  }
}
