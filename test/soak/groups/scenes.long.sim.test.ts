/** Some seeds of failing handlers and of large bursts. `npm run soak` plays hundreds. */

import test from 'ava'
import { playScene } from '../simulator-of.ts'
import { playBacklog } from './backlog.ts'
import { playRetries } from './retries.ts'

test('G22: a group runs a failing message six times, in the order of its key, through restarts and crashes', async (t) => {
  for (let seed = 1; seed <= 10; seed += 1)
    t.deepEqual((await playScene({ seed }, playRetries)).findings, [], `seed ${seed}`)
})

test('T26: a group with a live worker gets all of an awaited burst that is larger than its buffers', async (t) => {
  for (let seed = 1; seed <= 4; seed += 1)
    t.deepEqual((await playScene({ seed }, playBacklog)).findings, [], `seed ${seed}`)
})
