/**
 * How long a stream stays open: outages are counted from a break to the next opening.
 */

import test from 'ava'
import { LinkOutageStats } from '../../../src/core/peers/outages.ts'

test('LinkOutageStats records no outage for a link that has never opened', (t) => {
  const outages = new LinkOutageStats()
  outages.closed(10)
  t.deepEqual(outages.summary(100), { count: 0, longestMs: 0, totalMs: 0 })
  t.is(outages.openMs(100), undefined)
})

test('LinkOutageStats reports the number of outages, the longest one and their total duration', (t) => {
  const outages = new LinkOutageStats()
  outages.opened(0)
  outages.closed(100)
  outages.opened(130)
  outages.closed(200)
  outages.opened(210)
  t.deepEqual(outages.summary(1000), { count: 2, longestMs: 30, totalMs: 40 })
  t.is(outages.openMs(1000), 790)
})

test('LinkOutageStats includes an ongoing outage up to the current time', (t) => {
  const outages = new LinkOutageStats()
  outages.opened(0)
  outages.closed(100)
  t.deepEqual(outages.summary(175), { count: 1, longestMs: 75, totalMs: 75 })
  t.is(outages.openMs(175), undefined)
  outages.opened(200)
  t.deepEqual(outages.summary(500), { count: 1, longestMs: 100, totalMs: 100 })
})

test('LinkOutageStats ignores a repeated opened() or closed()', (t) => {
  const outages = new LinkOutageStats()
  outages.opened(0)
  outages.opened(50)
  t.is(outages.openMs(100), 100)
  outages.closed(100)
  outages.closed(150)
  t.deepEqual(outages.summary(200), { count: 1, longestMs: 100, totalMs: 100 })
})

test('LinkOutageStats records no outage for a link that closes just before or after a GOODBYE', (t) => {
  for (const steps of [
    ['leaving', 'closed'],
    ['closed', 'leaving'],
  ]) {
    const outages = new LinkOutageStats()
    outages.opened(0)
    for (const step of steps) outages[step](100)
    outages.opened(500)
    t.deepEqual(outages.summary(600), { count: 0, longestMs: 0, totalMs: 0 })
    outages.closed(700)
    outages.leaving(5000)
    t.like(outages.summary(5000), { count: 1 }, 'a GOODBYE does not excuse an earlier outage')
  }
})
