/** When a follower of etcd that is behind gives up. */

import test from 'ava'
import { StuckWatchDetector } from '../../../src/integrations/etcd/stuck-watch-detector.ts'

function lateForTenSeconds() {
  const backlogs = new StuckWatchDetector()
  for (let second = 0; second < 10; second++) backlogs.note(7, second * 1000)
  return backlogs
}

test('StuckWatchDetector gives up on a revision after ten lagging checks, until clear() is called', (t) => {
  const backlogs = lateForTenSeconds()
  t.false(backlogs.note(7, 10_000))
  t.true(backlogs.note(8, 10_000))
  backlogs.clear(7)
  t.true(backlogs.note(7, 10_000))
})

test('StuckWatchDetector does not give up because of an outage, or of many checks at the same time', (t) => {
  const backlogs = lateForTenSeconds()
  for (let follower = 0; follower < 100; follower++) t.true(backlogs.note(7, 60_000 + follower))
})
