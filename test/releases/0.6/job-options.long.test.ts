/** The options and methods of jobs that came after 0.6, beside a runner, a worker or a node of 0.6. */

import test from 'ava'
import { HANGS_MS, signal, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { eventually, WAIT } from '../shared/roles.ts'
import { withRelease } from './release.ts'

const HOUR = 3_600_000

async function meshOf(t, hubVersion = today) {
  const warnings = []
  const log = { debug() {}, info() {}, error() {}, warn: (text) => warnings.push(text) }
  const hub = await start(t, hubVersion, { name: 'hub', store: { dir: temporaryFolder(t) }, log })
  const join = async (version, name, options = {}) => {
    const node = await start(t, version, { name, seeds: [hub.address], ...options })
    await node.ready(HANGS_MS)
    await node.store.get('opened', WAIT)
    return node
  }
  const runner = async (version, name) => {
    const node = await join(version, name, { jobs: true })
    await eventually(() => hub.members().some(({ announced }) => announced.tasks?.['zmqnet.jobs'] === true))
    return node
  }
  return { hub, join, runner, warnings }
}

test(
  'a 0.6 job runner runs jobs that have newer options, and preserves these for a newer runner',
  withRelease,
  async (t, old) => {
    const { hub, runner, warnings } = await meshOf(t)
    const { jobs } = hub
    const first = await runner(old, 'old')
    const runs = []
    hub.handle('v', (_, { id, attempt, attempts, headers }) => {
      runs.push([id, attempt, attempts, Object.keys(headers).join()])
      if (id === 'later') throw today.library.retryLater(HOUR)
      if (id === 'flaky') throw new Error('no')
    })
    await jobs.add('v', 1, { id: 'urgent', priority: 9 })
    await jobs.add('v', 1, { id: 'later', attempts: 1 })
    await jobs.add('v', 1, { id: 'flaky', priority: 3, keepFailed: 0, attempts: 2, backoff: HOUR })
    await jobs.add('v', 1, { id: 'steps', cron: '0/5 0 1 1 *' })
    await t.throwsAsync(jobs.result('v', 'later', WAIT), { message: /asks to run again/ })
    await eventually(async () => (await jobs.status()).verbs[0].retrying === 1)
    t.deepEqual(runs[0], ['urgent', 1, undefined, 'zmqnet.id'])
    t.is(warnings.filter((text) => text.includes('ignores "priority"')).length, 1)
    const refused = { code: 'NO_PROVIDER', message: /"old" runs a release without this; upgrade it/ }
    await t.throwsAsync(jobs.promote('v', 'flaky', { deadline: 1500 }), refused)
    await first.close()
    await runner(today, 'new')
    t.true(await jobs.promote('v', 'flaky'))
    await eventually(async () => (await jobs.get('v', 'flaky')) === undefined)
    t.deepEqual(runs.slice(3), [['flaky', 2, 2, 'zmqnet.id']])
    await eventually(async () => (await hub.store.list('zmqnet/jobs/p')).entries.length === 0)
  },
)

test(
  'after a rollback, a 0.6 job runner obeys jobs.pause() and runs the new body of a replaced job',
  withRelease,
  async (t, old) => {
    const { hub, join, runner } = await meshOf(t)
    const { jobs } = hub
    const first = await runner(today, 'new')
    const [worker, ended, bodies] = [await join(old, 'worker'), signal(), []]
    worker.handle('v', async (body) => (bodies.push(body) === 1 ? await ended.promise : body))
    worker.handle('other', () => {})
    await jobs.add('v', 'old', { id: 'j' })
    await eventually(() => bodies.length === 1)
    await jobs.add('v', 'new', { id: 'j', replace: true, priority: 1 })
    await jobs.pause('v')
    await first.close()
    await runner(old, 'old')
    await jobs.result('other', (await jobs.add('other')).id, WAIT)
    t.like(await worker.jobs.get('v', 'j'), { state: 'waiting', body: 'new' })
    await jobs.resume('v')
    t.is(await jobs.result('v', 'j', WAIT), 'new')
    ended.resolve()
  },
)

test(
  'at a 0.6 node, newer job features ask for an upgrade until the client can move to a newer node',
  withRelease,
  async (t, old) => {
    const { hub, join } = await meshOf(t, old)
    const client = await today.library.connect({ seeds: [hub.address], timeout: HANGS_MS })
    t.teardown(() => client.close({ drain: 0 }))
    const { jobs } = client
    const adds = [jobs.add('v', 1), jobs.add('v', 2, { priority: 1 }), jobs.pause('v')]
    const ends = await Promise.all(adds.map((each) => each.catch(({ message }) => message)))
    t.true(ends[0].added)
    for (const message of ends.slice(1)) t.regex(message, /"hub" runs a release without .*; upgrade it/)
    t.is((await jobs.status()).verbs[0].retrying, undefined)
    await join(today, 'new')
    await eventually(() => jobs.add('v', 3, { id: 'j', priority: 1 }).then(Boolean, () => false))
    t.is(client.node, 'new')
  },
)
