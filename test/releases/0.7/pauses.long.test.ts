/** `keepPause` through a node of 0.7, which would drop the option. */

import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { eventually, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

test(
  'a 0.7 node refuses jobs.limit() with keepPause, but resume() applies a limit set via a newer node',
  RELEASE.withRelease,
  async (t, old) => {
    const hub = await start(t, old, { name: 'hub', store: { dir: temporaryFolder(t) } })
    const client = await today.library.connect({ seeds: [hub.address], timeout: HANGS_MS })
    t.teardown(() => client.close({ drain: 0 }))
    const limit = () => client.jobs.limit('v', { concurrency: 4 }, { keepPause: true })
    const concurrency = async () => (await hub.jobs.status()).verbs[0].limits.concurrency
    await hub.jobs.pause('v', WAIT)
    await hub.jobs.add('v')
    await t.throwsAsync(limit(), { message: /"hub" runs a release without .*; upgrade it/ })
    t.is(await concurrency(), 0)
    await (await start(t, today, { name: 'new', seeds: [hub.address] })).ready(HANGS_MS)
    await eventually(() =>
      limit().then(
        () => true,
        () => false,
      ),
    )
    t.is(await concurrency(), 0)
    await hub.jobs.resume('v', WAIT)
    t.is(await concurrency(), 4)
  },
)
