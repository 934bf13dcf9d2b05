/** What the tests of the two workers share. */

import type { ZmqnetError } from '../../../../src/index.ts'

/** What a stream gives, and the error that ends it. */
export async function drain(
  stream: AsyncIterable<unknown>,
): Promise<{ items: unknown[]; error?: ZmqnetError }> {
  const items: unknown[] = []
  try {
    for await (const item of stream) items.push(item)
    return { items }
  } catch (error) {
    return { items, error: error as ZmqnetError }
  }
}

/** The text of bytes, or of many pieces of bytes. */
export function textOf(bytes: unknown): string {
  return Buffer.concat([bytes].flat() as Uint8Array[]).toString()
}

/** Counts how often the handlers of a node say that they get on. */
export function countKeepAlives(node): { count: number } {
  const seen = { count: 0 }
  node.use((context, next) => {
    Object.defineProperty(context, 'keepAlive', { get: () => () => seen.count++, set() {} })
    return next()
  })
  return seen
}
