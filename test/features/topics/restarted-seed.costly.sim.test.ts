/**
 * A short-lived publisher whose only seed has just restarted, and does not know the other members yet.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

const SOON_MS = 500

async function scene(t, { seed = 1, ageMs = 10_000 } = {}) {
  const sim = await simulate({ seed, nodes: ['s', 'a', 'b', 'job'], seeds: ['s'] })
  t.teardown(() => sim.close())
  const got = []
  for (const name of ['a', 'b']) await sim.settle(sim.node(name).subscribe('t', () => void got.push(name)))
  await sim.stop('job')
  await sim.run(ageMs)
  /** Resolves with the duration of its `close()`. */
  const runJob = async (topic, options = { drain: 10_000 }) => {
    await sim.restart('job')
    await sim.settle(sim.node('job').publish(topic, 1))
    const { now } = sim
    await sim.stop('job', options)
    return sim.now - now
  }
  return { sim, got, runJob }
}

test('T7: a publisher closes at once in a new mesh that has a subscriber, or if its seed has long been up', async (t) => {
  const { sim, runJob } = await scene(t, { ageMs: 500 })
  t.true((await runJob('t')) < SOON_MS)
  await sim.run(5000)
  t.true((await runJob('unwanted')) < SOON_MS)
})

for (const end of ['stop', 'crash'])
  test(`T7: a closing publisher reaches subscribers that reconnect to a seed that restarted after a ${end}`, async (t) => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const { sim, got, runJob } = await scene(t, { seed })
      await sim[end]('s')
      await sim.run(1500 * seed)
      await sim.restart('s')
      await sim.run(300 * (seed % 4))
      await runJob('t')
      await sim.run(10_000)
      t.deepEqual(got.sort(), ['a', 'b'], `seed ${seed}`)
    }
  })

test('T21: a seed that has just restarted accepts a handover for the subscribers that reconnect later', async (t) => {
  const { sim, got, runJob } = await scene(t)
  await sim.stop('s')
  await sim.run(3000)
  await sim.restart('s')
  t.true((await runJob('t', {})) < SOON_MS)
  await sim.run(5000)
  t.deepEqual(got.sort(), ['a', 'b'])
  t.notRegex(sim.trace.join(), /may have missed/)
})

/** The seed `s` knows nobody and closes, and its clock hides that it has just started. */
async function closeBesideNewSeed(t, { seedStays = false, subscribes = false } = {}) {
  const clocks = { s: { wallAheadMs: -60_000 } }
  const sim = await simulate({ seed: 1, nodes: ['s', 'far', 'job'], seeds: ['s', 'far'], clocks })
  t.teardown(() => sim.close())
  await sim.settle(sim.node('far').subscribe('t', () => {}))
  await Promise.all([sim.stop('job'), sim.stop('s')])
  sim.partition(['far'], ['s', 'job'])
  await sim.restart('s')
  if (subscribes) await sim.settle(sim.node('s').subscribe('t', () => {}))
  await sim.restart('job')
  await sim.settle(sim.node('job').ready())
  await sim.settle(sim.node('job').publish('t', 1))
  await Promise.all([!seedStays && sim.stop('s'), sim.stop('job')])
  return sim.trace.join('\n')
}

test('T7: a new publisher warns if one seed is unresponsive, and the other closes and has a wrong clock', async (t) => {
  t.regex(await closeBesideNewSeed(t), /job .*may have missed subscribers, because the seed far:7000 did not/)
})

test('T7: an unresponsive seed causes no warning if another member accepts the handover or has subscribed', async (t) => {
  t.notRegex(await closeBesideNewSeed(t, { seedStays: true }), /because the seed /)
  t.notRegex(await closeBesideNewSeed(t, { subscribes: true }), /because the seed /)
})

for (const closes of ['with it', 'before it'])
  test(`T7: a seed that starts after the publisher and closes ${closes} causes no warning`, async (t) => {
    const sim = await simulate({ seed: 1, nodes: ['a', 'b'], seeds: ['a', 'b'] })
    t.teardown(() => sim.close())
    await Promise.all([sim.stop('a'), sim.stop('b')])
    await sim.restart('a')
    await sim.run(200)
    await sim.restart('b')
    await sim.settle(sim.node('a').ready())
    await sim.settle(sim.node('a').publish('unwanted', 1))
    const stopped = sim.stop('b')
    if (closes === 'before it') await stopped
    await Promise.all([stopped, sim.stop('a')])
    t.notRegex(sim.trace.join(), /may have missed/)
  })
