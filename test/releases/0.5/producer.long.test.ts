/** Producers of jobs, and invitations with the scope for them, beside nodes of 0.5. */

import test from 'ava'
import { HANGS_MS, temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { withRelease } from './release.ts'

const TOO_OLD = 'Cannot add a job of "mail": "alpha" runs a release without jobs; upgrade it'

async function clientAt(t, node, options = {}) {
  const client = await today.library.connect({ seeds: [node.address], timeout: HANGS_MS, ...options })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

test.serial(
  'jobs.add() works with a store served by 0.5, but asks for an upgrade at a client of that node',
  withRelease,
  async (t, release) => {
    const old = await start(t, release, { store: { dir: temporaryFolder(t) } })
    const node = await start(t, today, { name: 'bravo', seeds: [old.address], jobs: true })
    await node.ready(HANGS_MS)
    const options = { id: '1', delay: 3_600_000, with: { put: { order: 1 } } }
    t.deepEqual(await node.jobs.add('mail', 7, options), { id: '1', added: true })
    t.like(await node.jobs.get('mail', '1'), { state: 'waiting', body: 7 })
    t.is((await t.throwsAsync((await clientAt(t, old, { move: false })).jobs.add('mail'))).message, TOO_OLD)
  },
)

for (const isSecure of [false, true])
  test.serial(
    `N8: a ${isSecure ? 'scoped' : 'plain'} client moves from a 0.5 node to a newer one to use jobs`,
    withRelease,
    async (t, release) => {
      const authority = today.library.Authority.create('shop')
      const invited = (name, rights) => (isSecure ? { invite: authority.invite(name, rights).line } : {})
      const old = await start(t, release, invited('alpha'))
      const joining = (name) => ({ name, seeds: [old.address], ...invited(name) })
      await start(t, release, joining('other'))
      const store = { dir: temporaryFolder(t) }
      const node = await start(t, today, { ...joining('bravo'), store, jobs: true })
      await node.store.get('opened', { deadline: HANGS_MS })
      await until(() => old.peers().filter(({ state }) => state === 'alive').length === 2, 'all have met')
      const patient = { deadline: HANGS_MS }
      for (const use of [
        async (jobs) => (await jobs.add('mail', 7, { id: '1' })).added,
        (jobs) => jobs.cancel('mail', '1', patient),
        async (jobs) => (await jobs.status(patient)).candidates.includes('bravo'),
      ]) {
        const client = await clientAt(t, old, invited('till-*', { client: true, jobs: ['mail'] }))
        t.deepEqual([await use(client.jobs), client.node], [true, 'bravo'])
      }
    },
  )

test.serial(
  'the scope "jobs" permits nothing at a 0.5 node, and 0.5 can parse an authority file with it',
  withRelease,
  async (t, release) => {
    const authority = today.library.Authority.create('shop')
    const old = await start(t, release, {
      invite: authority.invite('alpha').line,
      store: { dir: temporaryFolder(t) },
    })
    old.handle('mail', () => 'sent')
    const { line } = authority.invite('till', { client: true, jobs: ['mail'], read: ['a/'] })
    const till = await clientAt(t, old, { invite: line })
    t.is(await till.store.get('a/1'), undefined)
    for (const use of [
      () => till.call('mail'),
      () => till.store.put('zmqnet/jobs/x', 1),
      () => till.status(),
    ])
      t.is((await t.throwsAsync(use())).code, 'NOT_ALLOWED')
    t.is((await t.throwsAsync(till.jobs.add('mail'))).message, TOO_OLD)
    t.like(release.library.Authority.parse(authority.toFile()).list().invited.at(-1), {
      scopes: { jobs: ['mail'] },
    })
  },
)
