/** The comparison of traces accepts the same build, and finds a planted change. */

import test from 'ava'
import * as build from '../../src/sim/index.ts'
import { compareTraces } from './compare.ts'

test.serial(
  'compareTraces() finds no difference between two simulations of the same build and seed',
  async (t) => {
    const { lines, difference } = await compareTraces([build, build], 'features', 2)
    t.is(difference, undefined)
    t.true(lines > 1000, `${lines} lines`)
  },
)

test.serial('compareTraces() reports a difference if one build has a slower network', async (t) => {
  const slower = { simulate: (options) => build.simulate({ ...options, network: { delayMs: [20, 20] } }) }
  const { difference } = await compareTraces([build, slower], 'features', 2)
  t.is(new Set(difference).size, 2)
})
