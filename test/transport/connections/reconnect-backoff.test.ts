/** The pauses between dials: each is checked against its bounds, since chance is in it. */

import test from 'ava'
import { MIN_RECONNECT_MS, ReconnectBackoff } from '../../../src/transport/connections/reconnect-backoff.ts'

const times = { redialMs: 100, redialMaxMs: 2000 }

/** Whether each pause lies between half and all of what it may be. */
function areWithin(pausesMs: readonly number[], limitsMs: readonly number[]): boolean {
  return pausesMs.every((pauseMs, index) => {
    const limitMs = limitsMs[index] as number
    return pauseMs >= limitMs / 2 && pauseMs <= limitMs
  })
}

test('ReconnectBackoff doubles its delay after each failure, up to redialMaxMs', (t) => {
  const limitsMs = [100, 200, 400, 800, 1600, 2000, 2000]
  const redial = new ReconnectBackoff(times)
  const pausesMs = limitsMs.map(() => redial.afterFailure())
  t.true(areWithin(pausesMs, limitsMs), pausesMs.join(' '))
})

test('ReconnectBackoff still backs off after a connection that broke right after it came up', (t) => {
  const redial = new ReconnectBackoff(times)
  redial.up()
  t.true(redial.afterBreak() > MIN_RECONNECT_MS)
})
