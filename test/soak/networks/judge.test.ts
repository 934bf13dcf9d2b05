/** The judge of the run `networks` finds each planted miss. */

import test from 'ava'
import { judgeForming, judgePeriod, judgeUpload } from './judge.ts'

const IDLE = { name: 'charlie', isWhole: true, outages: 1, work: { calls: 0, messages: 0 }, holdsLock: true }

function judgeWith(view: object, period: object = {}, connections = 4): string[] {
  const before = { views: [IDLE], connections: 4 }
  const after = { views: [{ ...IDLE, work: { calls: 20, messages: 20 }, ...view }], connections }
  return judgePeriod({ seconds: 40, before, after, problems: [], diagnosis: [], ...period })
}

test('a period passes only if it is quiet and its work is done', (t) => {
  t.deepEqual(judgeWith({}), [])
  t.deepEqual(judgeWith({}, { problems: ['link:down', 'link:down'] }), ['2 link:down'])
  t.deepEqual(judgeWith({}, { diagnosis: ['packets-dropped'] }), ['doctor finds packets-dropped'])
  t.deepEqual(judgeWith({}, {}, 6), ['2 more connections'])
  t.deepEqual(judgeWith({ outages: 3 }), ['2 outages'])
  t.deepEqual(judgeWith({ isWhole: false }), ['not whole'])
  t.deepEqual(judgeWith({ holdsLock: false }), ['charlie lacks its lock'])
  t.deepEqual(judgeWith({ work: { calls: 9, messages: 20 } }), ['charlie has only 9 of 10 calls'])
})

test('a mesh that forms may warn, but may not lose a link', (t) => {
  t.deepEqual(judgeForming(['warning']), [])
  t.deepEqual(judgeForming(['link:down']), ['1 link:down while the mesh formed'])
})

test('an upload passes only if it arrives through the throttle, and is sent once', (t) => {
  const judge = (outcome, sentBytes) => judgeUpload({ sizeBytes: 100, outcome, sentBytes })
  t.deepEqual(judge(100, 110), [])
  t.deepEqual(judge('TIMEOUT', 110), ['the upload ended with TIMEOUT'])
  t.deepEqual(judge(100, 10), ['the upload has bypassed the throttle'])
  t.deepEqual(judge(100, 150), ['the upload was sent 1.5 times'])
})
