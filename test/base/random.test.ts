/**
 * The seeded generator against its reference on BigInt, with fixed first values: old failures must stay
 * replayable.
 */

import test from 'ava'
import { seededRandom } from '../../src/base/random.ts'

/**
 * sfc32 as its author wrote it (PractRand), on BigInt: slow, and free of the traps of 32-bit arithmetic in
 * JavaScript.
 */
function twin(seed: bigint, count: number): number[] {
  const mask = 0xffffffffn
  let a = seed & mask
  let b = (seed >> 32n) & mask
  let c = 0x9e3779b9n
  let counter = 1n
  const next = (): bigint => {
    const sum = (a + b + counter) & mask
    counter = (counter + 1n) & mask
    a = b ^ (b >> 9n)
    b = (c + (c << 3n)) & mask
    const rotated = ((c << 21n) | (c >> 11n)) & mask
    c = (rotated + sum) & mask
    return sum
  }
  for (let round = 0; round < 12; round += 1) next()
  return Array.from({ length: count }, () => Number(next()) / 2 ** 32)
}

test('seededRandom produces the same sequence as a reference implementation of sfc32', (t) => {
  for (const seed of [0, 1, 42, 2 ** 31, 2 ** 32 + 5, Number.MAX_SAFE_INTEGER]) {
    const random = seededRandom(seed)
    const values = Array.from({ length: 500 }, () => random.next())
    t.deepEqual(values, twin(BigInt(seed), 500), `seed ${seed}`)
  }
})

test('the first values of seededRandom(1) never change, so that old failures can be replayed', (t) => {
  const random = seededRandom(1)
  t.deepEqual(
    Array.from({ length: 5 }, () => random.below(1_000_000)),
    FIRST_VALUES,
  )
})

test('seededRandom values are uniformly distributed, and consecutive values are uncorrelated', (t) => {
  const random = seededRandom(99)
  const buckets: number[] = Array(10).fill(0)
  let sum = 0
  let products = 0
  let before = 0.5
  const count = 100_000
  for (let index = 0; index < count; index += 1) {
    const value = random.next()
    t.true(value >= 0 && value < 1)
    buckets[Math.floor(value * 10)] = (buckets[Math.floor(value * 10)] as number) + 1
    sum += value
    products += (value - 0.5) * (before - 0.5)
    before = value
  }
  // Five standard deviations of a fair generator: 95 for a bucket of 10,000, 0.0046 for the mean, 0.0013 for
  // the product.
  for (const bucket of buckets) t.true(Math.abs(bucket - count / 10) < 475, `${bucket}`)
  t.true(Math.abs(sum / count - 0.5) < 0.0046)
  t.true(Math.abs(products / count) < 0.0014)
})

test('random.below(n) returns every integer from 0 to n - 1, and no other', (t) => {
  const random = seededRandom(5)
  const seen = new Set(Array.from({ length: 500 }, () => random.below(7)))
  t.deepEqual([...seen].sort(), [0, 1, 2, 3, 4, 5, 6])
  t.true(Array.from({ length: 100 }, () => random.below(1)).every((value) => value === 0))
  t.true(Array.from({ length: 1000 }, () => random.below(2 ** 32)).some((value) => value > 2 ** 31))
})

test('seededRandom gives different values for seeds that differ in one bit, also above bit 32', (t) => {
  const first = (seed: number): number => seededRandom(seed).next()
  const values = [0, 1, 2, 2 ** 31, 2 ** 32, 2 ** 40].map(first)
  t.is(new Set(values).size, values.length)
})

const FIRST_VALUES: readonly number[] = [133_426, 760_942, 163_698, 537_442, 454_165]
