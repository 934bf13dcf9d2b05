/** Wrong options of a simulation are told together and in plain words; what was done to a mesh is counted. */

import test from 'ava'
import { type SimOptions, simulate } from '../../src/sim/index.ts'

const CASES: readonly (readonly [string, object, string])[] = [
  ['a missing seed', { seed: undefined }, 'seed must be a whole number; found undefined'],
  ['a fractional seed', { seed: 0.5 }, 'seed must be a whole number; found 0.5'],
  ['an empty list of nodes', { nodes: [] }, 'nodes is a list of 1 to 256 names'],
  ['a string as nodes', { nodes: 'alpha' }, 'nodes is a list of 1 to 256 names'],
  ['a duplicate node name', { nodes: ['alpha', 'alpha'] }, 'two simulated nodes are called "alpha"'],
  ['a tickMs of 0', { tickMs: 0 }, 'tickMs must be a whole number from 10; found 0'],
  ['a negative queueBytes', { queueBytes: -1 }, 'queueBytes must be a whole number from 1; found -1'],
  ['an unknown option', { tick: 100 }, '"tick" is not an option'],
  ['a setup that is not a function', { setup: 'greet' }, 'setup is a function'],
  ['a loss probability of 30', { network: { loss: 30 } }, 'loss must be a probability; found 30'],
  [
    'a delayMs that is not a range',
    { network: { delayMs: 5 } },
    'delayMs must be a range of whole milliseconds; found [5, undefined]',
  ],
  [
    'a reversed delayMs range',
    { network: { delayMs: [9, 1] } },
    'delayMs must be a range of whole milliseconds; found [9, 1]',
  ],
  ['an unknown network option', { network: { jitter: 1 } }, '"jitter" is not a property of a network'],
  [
    'a clock of an unknown node',
    { clocks: { zulu: { rate: 1 } } },
    'clocks has "zulu", but there is no node with this name',
  ],
  [
    'a clock rate of 0',
    { clocks: { alpha: { rate: 0 } } },
    'clocks.alpha.rate must be a number from 0.1 to 10; found 0',
  ],
]

for (const [title, change, fault] of CASES) {
  test(`simulate() rejects with INVALID_ARGUMENT for ${title}`, async (t) => {
    const options = { seed: 1, nodes: ['alpha', 'bravo'], ...change } as SimOptions
    await t.throwsAsync(simulate(options), {
      code: 'INVALID_ARGUMENT',
      message: `Cannot make this simulation: ${fault}`,
    })
  })
}

test('simulate() lists all invalid options in one error message', async (t) => {
  const options = { seed: Number.NaN, nodes: ['Alpha'], tickMs: 1 }
  await t.throwsAsync(simulate(options), {
    message:
      'Cannot make this simulation: seed must be a whole number; found NaN; ' +
      '"Alpha" is not a name for a simulated node: use lower case; tickMs must be a whole number from 10; found 1',
  })
})

test('sim.run(), stall() and skew() fail on invalid numbers, and leave the simulation unchanged', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  const { now } = sim
  await t.throwsAsync(sim.run(-5), {
    message: 'Cannot run the simulation: the time must be a whole number from 0; found -5',
  })
  t.throws(() => sim.stall('alpha', Number.NaN), {
    message: /^Cannot stall "alpha": the time must be a whole number/,
  })
  t.throws(() => sim.skew('alpha', { rate: 100, monotonicJumpMs: -1 }), {
    message:
      'Cannot skew the clocks of "alpha": rate must be a number from 0.1 to 10; found 100; ' +
      'monotonicJumpMs must be a whole number from 0; found -1',
  })
  t.is(sim.now, now)
  t.deepEqual([...new Set(Object.values(sim.injected))], [0])
})

test('sim.injected counts the injected faults by kind', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo', 'charlie'], network: { loss: 0.5 } })
  await sim.run(3000)
  sim.partition(['alpha'], ['bravo', 'charlie'])
  sim.heal()
  sim.cut('alpha', 'bravo')
  sim.stall('alpha', 10)
  sim.pause('bravo')
  sim.resume('bravo')
  sim.skew('bravo', { rate: 1.1 })
  sim.setFaults({ loss: 0, duplicate: 1, reorder: 1 })
  await sim.run(5000)
  sim.crash('charlie')
  await sim.stop('bravo')
  const { lost, duplicated, reordered, ...counts } = sim.injected
  t.deepEqual(counts, { partition: 1, cut: 1, faults: 1, crash: 1, stop: 1, pause: 1, stall: 1, skew: 1 })
  t.true(lost > 0 && duplicated > 0 && reordered > 0)
})

test('sim.remains shows that closed nodes leak nothing, and sim.disorders lists the periods with reordering', async (t) => {
  const sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  await sim.run(1000)
  sim.setFaults({ reorder: 0.5 }, { from: 'alpha' })
  await sim.run(1000)
  sim.setFaults({ reorder: 0 })
  const untilMs = sim.now
  await sim.stop('alpha')
  await sim.close()
  t.deepEqual(
    sim.remains.map(({ name, pending, hasAlarm, sockets }) => [name, pending, hasAlarm, sockets]),
    [
      ['alpha', 0, false, 0],
      ['bravo', 0, false, 0],
    ],
  )
  t.deepEqual(sim.disorders, [{ fromMs: untilMs - 1000, untilMs }])
})
