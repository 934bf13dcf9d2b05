/**
 * P8: the pace of a burst, before a store that takes one request after the other.
 */

import test from 'ava'
import { TimeBudget } from '../../../../src/base/time-budget.ts'
import { ConcurrencyLimiter } from '../../../../src/features/store/caller/concurrency-limiter.ts'
import { RetryingRequester } from '../../../../src/features/store/caller/retry.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { simulate } from '../../../../src/sim/index.ts'

/** `costOf` gives the milliseconds for which a request keeps the store busy. */
async function scene(t, costOf, wayMs = 1) {
  const sim = await simulate({ nodes: ['a'], seed: 1 })
  t.teardown(() => sim.close())
  const party = hostOf(sim.node('a'))
  const { signal: ended } = new AbortController()
  const admission = new ConcurrencyLimiter({
    requester: new RetryingRequester(party, undefined, ended),
    ended,
    waitingBytes: 0,
  })
  const seen = { longestMs: 0, order: [] }
  let freeAt = 0
  const ask = (bytes, load = {}) => {
    const effort = { action: 'ask', time: new TimeBudget(party.now + 10_000, 10_000) }
    return admission.run({ limits: effort, bytes, ...load }, () => {
      freeAt = Math.max(freeAt, sim.now) + costOf(bytes)
      seen.longestMs = Math.max(seen.longestMs, freeAt - sim.now)
      seen.order.push(load)
      return sim.sleep(Math.ceil(freeAt - sim.now + wayMs))
    })
  }
  const burst = async (length, bytes) => {
    const startedAt = sim.now
    await sim.settle(Promise.all(Array.from({ length }, () => ask(bytes))), 120_000)
    return sim.now - startedAt
  }
  return { ask, burst, seen, party }
}

test('P8: ConcurrencyLimiter keeps a slow store fully used during a burst, with a short queue', async (t) => {
  const { burst, seen } = await scene(t, () => 10)
  t.true((await burst(2000, 10)) < 21_000)
  t.true(seen.longestMs < 500, `${seen.longestMs} ms`)
})

test('P8: ConcurrencyLimiter does not apply the limit learned from small writes to large ones', async (t) => {
  const { burst, seen } = await scene(t, (bytes) => bytes / 250)
  await burst(2000, 10)
  await burst(100, 30_000)
  t.true(seen.longestMs < 1000, `${seen.longestMs} ms`)
})

test('P8: ConcurrencyLimiter does not mistake network latency for queueing at the store', async (t) => {
  const { burst } = await scene(t, () => 0, 300)
  t.true((await burst(2560, 10)) < 6000)
})

test('P8: ConcurrencyLimiter lets a lock release bypass a queued burst', async (t) => {
  const { ask, burst, seen } = await scene(t, () => 10)
  const all = burst(100, 10)
  void ask(0, { line: 'releases' })
  await all
  t.is(
    seen.order.findIndex(({ line }) => line === 'releases'),
    8,
  )
})

test("P8: ConcurrencyLimiter does not mistake the caller's own event loop delay for store latency", async (t) => {
  const { burst, party } = await scene(t, () => 0, 1200)
  party.turnMs = () => 600
  t.true((await burst(100, 20_000)) < 10_000)
})
