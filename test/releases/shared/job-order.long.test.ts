/** The keys of today's waiting jobs have a level for their order, which each older runner must pass over. */

import test from 'ava'
import { temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { RELEASE as V06 } from '../0.6/release.ts'
import { RELEASE as V07 } from '../0.7/release.ts'
import { RELEASE as V08 } from '../0.8/release.ts'
import { RELEASE as V09 } from '../0.9/release.ts'
import { RELEASE as V010 } from '../0.10/release.ts'
import { start } from './data.ts'
import { WAIT } from './roles.ts'

const ids = Array.from({ length: 12 }, (_, index) => `page/${12 - index}`)

for (const { name, withRelease } of [V06, V07, V08, V09, V010])
  test.serial(
    `a ${name} job runner lists, cancels and runs jobs stored by the current version, in order`,
    withRelease,
    async (t, old) => {
      const options = { store: { dir: temporaryFolder(t) } }
      const producer = await start(t, today, options)
      await Promise.all([...ids, 'gone'].map((id) => producer.jobs.add('now', 0, { id })))
      await Promise.all(ids.map((id) => producer.jobs.add('past', 0, { id, at: new Date(2020, 1) })))
      await producer.close()
      const node = await start(t, old, { ...options, jobs: true })
      t.true(await node.jobs.cancel('now', 'gone', WAIT))
      for (const verb of ['now', 'past']) {
        t.deepEqual(
          (await node.jobs.list(verb, 'waiting', WAIT)).jobs.map(({ id }) => id),
          ids,
        )
        const started = []
        node.handle(verb, (_body, { id }) => void started.push(id), { concurrency: 1 })
        await until(() => started.length === ids.length, 'all jobs have started')
        t.deepEqual(started, ids)
      }
    },
  )
