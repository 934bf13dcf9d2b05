/**
 * One short play of the run `networks`. It is solo, because its processes keep the real clock and default
 * timers: on a saturated machine, a healthy mesh rightly reports stalls.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { Namespaces } from '../../support/namespaces.ts'
import { skip } from '../../support/skip.ts'
import { isInstalled } from './network.ts'
import { type Pace, playShape } from './play.ts'
import { SHAPES } from './shapes.ts'

const PACE: Pace = {
  // A node searches at its seed every 15 to 30 s, so each does it in this time.
  quietSeconds: 30,
  // The upload takes 25 s. The queue is long, so that it does not drop the packets of the other links.
  upload: { sizeBytes: 12_000_000, throttle: 'rate 4mbit burst 8k limit 1mb', deadlineMs: 60_000 },
}
const shape = { ...SHAPES['dns-seed'], lacksNameServer: true }

for (const hasInvitations of [false, true]) {
  const mode = hasInvitations ? 'with invitations' : 'without invitations'
  test(`a mesh with a DNS name as its seed has no link failures or warnings, ${mode}`, async (t) => {
    const obstacle = Namespaces.obstacle() ?? (isInstalled('tc') ? undefined : 'tc is not installed')
    if (obstacle !== undefined) return void skip(t, obstacle)
    const folder = temporaryFolder(t)
    const { findings, counts } = await playShape({ shape, hasInvitations, folder }, PACE)
    if (findings.length > 0) t.log(readFileSync(join(folder, 'log.txt'), 'utf8'))
    t.deepEqual(findings, [])
    t.is(counts.uploads, 1)
    t.true(counts.calls >= PACE.quietSeconds, `${counts.calls} calls`)
  })
}
