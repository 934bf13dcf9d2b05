/** The order and the errors of jobs that release 0.11 or today has stored open in the other. */

import { temporaryFolder, until } from '../../support/mesh.ts'
import { start } from '../shared/data.ts'
import { bothWays } from '../shared/mesh.ts'
import { WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const IDS = Array.from({ length: 12 }, (_, index) => `page/${12 - index}`)

bothWays(RELEASE)(
  'stored jobs keep their order, errors and resultDropped in the other version',
  async (t, { versions }) => {
    const options = { store: { dir: temporaryFolder(t) }, jobs: true }
    const writer = await start(t, versions[0], options)
    writer.handle('fail', () =>
      Promise.reject(Object.assign(new RangeError('no stock'), { code: 'E_STOCK' })),
    )
    writer.handle('large', () => Buffer.alloc(300_000))
    for (const verb of ['fail', 'large']) {
      await writer.jobs.add(verb, 1, { id: 'j', attempts: 1 })
      await writer.jobs.result(verb, 'j', WAIT).catch(() => {})
    }
    const { thrown } = await writer.jobs.get('fail', 'j', WAIT)
    t.like(thrown, { name: 'RangeError', code: 'E_STOCK' })
    await Promise.all(IDS.map((id) => writer.jobs.add('crawl', 0, { id })))
    await writer.close()

    const reader = await start(t, versions[1], options)
    t.deepEqual((await reader.jobs.get('fail', 'j', WAIT)).thrown, thrown)
    t.like(await reader.jobs.get('large', 'j', WAIT), { state: 'done', resultDropped: true })
    const started = []
    reader.handle('crawl', (_body, { id }) => void started.push(id), { concurrency: 1 })
    await until(() => started.length === IDS.length, 'all jobs have started')
    t.deepEqual(started, IDS)
  },
)
