/** The proof of the store in the simulator, and the planted faults that show that it can fail. */

import test from 'ava'
import { IS_QUICK, longTest } from '../../support/long.ts'
import { PLANTS, type PlantName } from './plants.ts'
import { proveSimulated } from './simulated.ts'
import { judge } from './verdict.ts'

for (const seed of IS_QUICK ? [1] : [1, 2])
  test.serial(
    `a simulated store stays consistent under all injected faults, with seed ${seed}`,
    async (t) => {
      const { findings, shortfalls, work } = await proveSimulated({ seed, paceMs: 400 })
      t.deepEqual({ findings, shortfalls }, { findings: [], shortfalls: [] })
      t.true(work['increments in a batch with another party'] > 0)
      t.true(work['touches that found their key'] > 0)
    },
  )

for (const [plant, { finds }] of Object.entries(PLANTS))
  longTest(`the store soak run detects the injected bug ${plant}`, async (t) => {
    const { findings } = await proveSimulated({
      seed: 1,
      paceMs: 200,
      plant: plant as PlantName,
      isCalm: true,
      // A counter or a lock shows a fault only in some of its rounds.
      forMs: ['order', 'lifetime', 'fence'].includes(finds) ? 6000 : 0,
    })
    t.true(
      findings.some(({ kind }) => kind === finds),
      JSON.stringify(findings.slice(0, 5)),
    )
  })

test('judge() reports shortfalls for a run without writes and without its planned fault', (t) => {
  const { findings, shortfalls } = judge([], ['server killed'])
  t.deepEqual(findings, [])
  t.true(shortfalls.includes('0 of 100 confirmed writes'))
  t.true(shortfalls.includes('0 of 20 confirmed increments'))
  t.true(shortfalls.includes('0 of 10 confirmed touches'))
  t.true(shortfalls.includes('"server killed" did not happen'))
})

test('judge() reports a node that still reached the store while it should have been partitioned', (t) => {
  const { shortfalls } = judge(
    [
      { type: 'begin', id: 'get', atMs: 500, party: 'delta', request: { kind: 'get', key: 'x' } },
      { type: 'end', id: 'get', atMs: 501, result: { entries: [] } },
      { type: 'fault', name: 'holder cut off', victim: 'delta', fromMs: 0, toMs: 1000, silences: true },
    ],
    ['holder cut off'],
  )
  t.true(shortfalls.includes('delta reached the store during "holder cut off"'))
})
