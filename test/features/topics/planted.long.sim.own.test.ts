/**
 * Planted faults in the streams: the judge of the promise has to notice them. They change classes, so no
 * other test is here.
 */

import test from 'ava'
import { StreamLog } from '../../../src/features/topics/history/log.ts'
import { forEachSeed } from '../../../src/sim/index.ts'
import { play } from '../../soak/topics/promise.ts'

async function failures(): Promise<number> {
  let failed = 0
  await forEachSeed({ from: 1, count: 3 }, async (run) => {
    const faults = await play(run, { keep: 1000, isCut: true, isWhole: true }, (node) => node)
    if (faults.length > 0) failed += 1
  })
  return failed
}

test('the delivery checker detects injected StreamLog bugs: a wrong start position and a sequence reset', async (t) => {
  const { startFor, note } = StreamLog.prototype
  t.is(await failures(), 0)
  StreamLog.prototype.startFor = function () {
    return this.last + 1
  }
  t.is(await failures(), 3)
  StreamLog.prototype.startFor = startFor
  StreamLog.prototype.note = function (seq, at) {
    note.call(this, seq, at)
    if (seq === 50) this.last = 0
  }
  t.is(await failures(), 3)
})
