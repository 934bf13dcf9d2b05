/** What the marks prove about a connection. */

import test from 'ava'
import { ThroughputEstimator } from '../../../src/core/transfer/throughput.ts'

function measured(sizeBytes: number, tookMs: number): ThroughputEstimator {
  const speed = new ThroughputEstimator()
  speed.sent(0, sizeBytes, true)
  speed.withdrawn(tookMs, speed.takeMark(0, true)?.transfer ?? 0)
  return speed
}

test('K19: ThroughputEstimator limits unfragmented messages to what the connection carries in 100 ms', (t) => {
  t.is(measured(300_000, 5).wholeBytes, 300_000)
  t.is(measured(300_000, 1000).wholeBytes, 30_000)
  t.is(measured(300_000, 4800).fragmentBytes, 2048)
  t.true(measured(600_000, 100).isFast)
  t.false(measured(600_000, 200).isFast)
})

test('K19: ThroughputEstimator starts no measurement while its size limits do not constrain traffic', (t) => {
  const speed = new ThroughputEstimator()
  speed.sent(0, 1000, false)
  t.is(speed.takeMark(0, true), undefined)
})
