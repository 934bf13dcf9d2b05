/**
 * Reads the keys of a batch of gets from a database server, which cannot stop at a number of bytes. Values
 * beyond the size of one reply would be dropped and read again, so a sample shows how many keys to read.
 */

import type { Page } from '../features/store/engine.ts'

const SAMPLE_KEYS = 4

export async function readFitting(
  keys: readonly string[],
  maxBytes: number | undefined,
  read: (keys: readonly string[]) => Promise<Page>,
): Promise<Page> {
  if (maxBytes === undefined || keys.length <= SAMPLE_KEYS) return read(keys)
  const sample = await read(keys.slice(0, SAMPLE_KEYS))
  const count = Math.floor(maxBytes / Math.max(1, ...sample.entries.map(({ value }) => value.length)))
  const rest = count > SAMPLE_KEYS ? (await read(keys.slice(SAMPLE_KEYS, count))).entries : []
  return { ...sample, entries: [...sample.entries, ...rest], more: count < keys.length }
}
