/**
 * Leaves single tests and further seeds of a quick file to `--all`.
 */

import test from 'ava'

export const IS_QUICK = process.env.ZMQNET_QUICK !== undefined

/** The number of seeds: `count` in the whole gate, one in the quick gate, or ZMQNET_SEEDS. */
export function seedCount(count: number): number {
  return Number(process.env.ZMQNET_SEEDS ?? (IS_QUICK ? 1 : count))
}

/** A serial test that only the whole gate has. */
export function longTest(title, body): void {
  if (!IS_QUICK) test.serial(title, body)
}
