/** T25: wide subscriptions keep few feeds, and still get each message once, or a gap. */

import test from 'ava'
import { FeedBudget } from '../../../src/features/topics/subscribing/feed-budget.ts'
import { simulate } from '../../../src/sim/index.ts'

const [TOPICS, SUBSCRIPTIONS] = [1000, 40]
const times = (length, make) => Promise.all(Array.from({ length }, (_, index) => make(index)))

/** No public figure counts feeds, so this takes the budget from its first use. */
const seen = { budget: undefined, peak: 0 }
const { get } = Object.getOwnPropertyDescriptor(FeedBudget.prototype, 'parksIdle')
Object.defineProperty(FeedBudget.prototype, 'parksIdle', {
  get() {
    Object.assign(seen, { budget: this, peak: Math.max(seen.peak, this.active) })
    return get.call(this)
  },
})

async function scene(t, { by = 'shop', heapBytes = 18e6, history = 0 } = {}) {
  const wrapProcess = (_, settings, world) => [settings, { ...world, heapBytes: () => heapBytes }]
  const sim = await simulate({ seed: 1, nodes: ['shop', 'reader'], tickMs: 2000, wrapProcess })
  t.teardown(() => sim.close())
  await sim.run(3000)
  seen.peak = 0
  const publish = (options?) =>
    sim.settle(times(TOPICS, (topic) => sim.node(by).publish(`t/${topic}`, topic, options)))
  await publish()
  await sim.run(1000)
  const state = { count: 0, gaps: [], faults: [], gate: undefined }
  const subscribe = () => {
    const last = Array(TOPICS).fill(1 - history)
    const onMessage = (topic, { seq }) => {
      state.count += 1
      if (seq !== ++last[topic]) state.faults.push({ topic, seq })
      return state.gate
    }
    return sim.node('reader').subscribe('t/+', onMessage, { history, onGap: (gap) => state.gaps.push(gap) })
  }
  const subscriptions = await sim.settle(times(SUBSCRIPTIONS, subscribe))
  const expectRounds = async (rounds) => {
    await sim.runUntil(() => state.count >= rounds * TOPICS * SUBSCRIPTIONS)
    await sim.run(2000)
    t.like(state, { count: rounds * TOPICS * SUBSCRIPTIONS })
    t.deepEqual([state.gaps, state.faults], [[], []])
    t.true(seen.peak < 20_000, `${seen.peak} feeds`)
  }
  return { sim, state, publish, subscriptions, expectRounds }
}

for (const by of ['shop', 'reader']) {
  test.serial(
    `T25: FeedBudget parks idle per-topic state, wakes it on publish, and frees it on close (publisher: ${by})`,
    async (t) => {
      const { publish, subscriptions, expectRounds } = await scene(t, { by })
      t.true(seen.budget.parked > 20_000)
      await publish({ whenSlow: 'wait' })
      await expectRounds(1)
      for (const each of subscriptions) each.close()
      t.like(seen.budget, { active: 0, parked: 0 })
    },
  )

  test.serial(
    `T25: slow handlers fetch the messages missed while their topic state was parked (publisher: ${by})`,
    async (t) => {
      const { sim, state, publish, expectRounds } = await scene(t, { by, history: 1 })
      state.gate = sim.sleep(3000, 'reader')
      await publish()
      await publish()
      await expectRounds(3)
    },
  )
}

test.serial(
  'T25: subscriptions with parked topic state get the messages published during a partition',
  async (t) => {
    const { sim, publish, expectRounds } = await scene(t)
    for (const round of [1, 2]) {
      sim.partition(['shop'], ['reader'])
      await sim.run(4000)
      await publish()
      sim.heal()
      await expectRounds(round)
      await sim.run(400_000)
      t.is(seen.budget.parked, 0)
    }
  },
)

test.serial(
  'T25: each subscription with parked topic state gets one "publisher-gone" gap when the publisher dies',
  async (t) => {
    const { sim, state } = await scene(t)
    sim.crash('shop')
    await sim.run(60_000)
    t.deepEqual(
      state.gaps.map(({ reason }) => reason),
      Array(SUBSCRIPTIONS).fill('publisher-gone'),
    )
  },
)

test.serial('T25: close() reports the undelivered messages of parked topics as gaps', async (t) => {
  const { sim, state, publish } = await scene(t)
  state.gate = new Promise(() => {})
  await publish()
  await sim.run(1000)
  await sim.stop('reader', { drain: 0 })
  t.is(state.count + state.gaps.length, TOPICS * SUBSCRIPTIONS)
})

test.serial(
  "T25: a client's subscribe() that could exhaust the node's heap is rejected until another one closes",
  async (t) => {
    const { sim } = await scene(t, { by: 'reader', heapBytes: 10e6 })
    const client = await sim.client('reader')
    const subscribe = () => sim.settle(client.subscribe('t/+', () => {}))
    const open = []
    const fill = async () => {
      while (open.length < 100) open.push(await subscribe())
    }
    await t.throwsAsync(fill, { code: 'INVALID_ARGUMENT', message: /--max-old-space-size/ })
    open[0].close()
    await t.notThrowsAsync(subscribe)
  },
)
