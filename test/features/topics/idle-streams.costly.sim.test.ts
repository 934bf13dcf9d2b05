/**
 * T23: a subscription forgets idle streams, and still gets each message once.
 */

import test from 'ava'
import { PublisherState } from '../../../src/features/topics/subscribing/publisher-state.ts'
import { simulate } from '../../../src/sim/index.ts'
import { longTest } from '../../support/long.ts'

const TOPICS = 150
/** Five idle minutes, and one until the next look. */
const IDLE_MS = 365_000

/** How many streams the subscribers of a test have forgotten. No public figure shows it. */
function countForgotten(t) {
  const { forget } = PublisherState.prototype
  const counted = { count: 0 }
  PublisherState.prototype.forget = function (feeds, horizon) {
    counted.count += feeds.length
    forget.call(this, feeds, horizon)
  }
  t.teardown(() => Object.assign(PublisherState.prototype, { forget }))
  return counted
}

/** "shop" has published once on each topic, and "reader" has had that. */
async function scene(t, { by = 'shop', ...reading } = {}) {
  const forgotten = countForgotten(t)
  const sim = await simulate({ seed: 1, nodes: ['shop', 'reader'], tickMs: 2000 })
  t.teardown(() => sim.close())
  const listen = async (options = {}) => {
    const got = []
    const onGap = ({ reason, topic }) => void got.push(`${reason} ${topic}`)
    await sim.settle(
      sim.node('reader').subscribe('t/+', (value) => void got.push(value), { ...options, onGap }),
    )
    return got
  }
  const publish = (topic, value, options?) => sim.settle(sim.node(by).publish(`t/${topic}`, value, options))
  await sim.run(1000)
  const got = await listen(reading)
  await Promise.all(Array.from({ length: TOPICS }, (_, topic) => publish(topic, 'old')))
  await sim.runUntil(() => got.length === TOPICS)
  got.length = 0
  return { sim, got, listen, publish, forgotten }
}

for (const [kind, options, declare = longTest] of [
  ['with history', { history: 5 }, test.serial],
  ['of a group', { group: 'g' }],
  ['of the publisher itself', { by: 'reader', history: 5 }],
])
  declare(`T23: a subscription ${kind} evicts idle topics, and gets no message twice`, async (t) => {
    const { sim, got, listen, publish, forgotten } = await scene(t, options)
    await sim.run(IDLE_MS)
    t.is(forgotten.count, TOPICS - 100)
    await publish(149, 'new')
    await sim.run(1000)
    // The publisher names all of its topics for a new subscription, and again when it closes.
    const history = await listen({ history: 1 })
    await sim.run(1000)
    await publish(148, 'last')
    await sim.stop('shop')
    await sim.run(15_000)
    t.deepEqual(got, ['new', 'last'])
    t.is(history.length, TOPICS + 1)
  })

test.serial(
  'T23: messages published during a partition on idle-evicted or new topics arrive, or are reported as a gap',
  async (t) => {
    const { sim, got, publish } = await scene(t)
    await sim.run(IDLE_MS)
    sim.partition(['shop'], ['reader'])
    await publish(149, 'forgotten')
    await publish('unseen', 'unseen')
    await publish(148, 'expires', { expiry: 1000 })
    await sim.run(IDLE_MS)
    sim.heal()
    await sim.run(15_000)
    t.deepEqual(got.toSorted(), ['expired t/148', 'forgotten', 'publisher-gone undefined', 'unseen'])
  },
)

for (const [absence, begin, end] of [
  ['is frozen', (sim) => sim.pause('reader'), (sim) => sim.resume('reader')],
  ['blocks its event loop', (sim) => sim.stall('reader', IDLE_MS), () => {}],
])
  longTest(
    `T23: a subscriber that ${absence} for minutes still gets the messages published meanwhile`,
    async (t) => {
      const { sim, got, publish } = await scene(t)
      await sim.run(30_000)
      begin(sim)
      await sim.run(20_000)
      await publish(149, 'known')
      await publish('unseen', 'unseen')
      await sim.run(IDLE_MS - 20_000)
      end(sim)
      await sim.run(120_000)
      t.deepEqual(got.toSorted(), ['known', 'unseen'])
    },
  )

longTest(
  'T23: a subscription that has evicted idle topics still gets "publisher-gone" when their publisher dies',
  async (t) => {
    const { sim, got } = await scene(t)
    await sim.run(IDLE_MS)
    sim.crash('shop')
    await sim.run(20_000)
    t.deepEqual(got, ['publisher-gone undefined'])
  },
)

longTest(
  'T23: a burst on a long-idle topic during a partition arrives without duplicates of older messages',
  async (t) => {
    const { sim, got, publish } = await scene(t)
    await publish(149, 'kept', { keep: 1000 })
    await sim.run(10 * IDLE_MS)
    got.length = 0
    sim.partition(['shop'], ['reader'])
    for (let value = 0; value < 200; value += 1)
      await publish(149, value, { keep: 1000 }).then(() => sim.run(2))
    sim.heal()
    await sim.run(15_000)
    t.deepEqual(got, [...Array(200).keys()])
  },
)

longTest("T23: a jump of the subscriber's monotonic clock causes no lost or duplicate message", async (t) => {
  const { sim, got, publish } = await scene(t)
  sim.skew('reader', { monotonicJumpMs: 200_000 })
  await sim.run(200_000)
  await publish(149, 'new')
  await sim.run(1000)
  t.deepEqual(got, ['new'])
})
