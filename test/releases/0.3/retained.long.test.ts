/** Retained values that are larger than release 0.3 could publish, in a mesh with its holders. */

import test from 'ava'
import { HANGS_MS, LogLines, local, temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { withRelease } from './release.ts'

const CONFIRMED = { retain: true, until: 'all' }
const LARGE = Buffer.alloc(2 ** 22, 1)

async function start(t, { library }, options) {
  const node = await library.createNode({ bind: local(0), seeds: [], log: new LogLines(), ...options })
  t.teardown(() => node.close({ drain: 0 }))
  return node
}

test(
  'a 4 MiB retained value that a 0.3 keeper persisted is intact after an upgrade',
  withRelease,
  async (t, release) => {
    const stateDir = temporaryFolder(t)
    const writer = await start(t, today, { name: 'writer' })
    await writer.publish('before', LARGE, CONFIRMED)
    const old = await start(t, release, { name: 'hub', stateDir, seeds: [writer.address] })
    old.keepFor('#', { persist: true })
    const seen = new Set()
    await old.subscribe('#', (_, { topic }) => seen.add(topic), { retained: true })
    await until(() => seen.has('before'), 'the first value')
    t.deepEqual((await writer.publish('after', LARGE, CONFIRMED)).unsaved, [])
    await old.publish('own', 'small', CONFIRMED)
    await until(() => seen.has('after'), 'the second value')
    await old.close({ drain: HANGS_MS })
    const hub = await start(t, today, { name: 'hub', stateDir })
    hub.keepFor('#', { persist: true })
    for (const topic of ['before', 'after']) t.true(LARGE.equals(await hub.retained(topic)))
    t.is(await hub.retained('own'), 'small')
  },
)

test(
  'a 0.3 replica with a low maxBody skips oversized retained values, and gets all others',
  withRelease,
  async (t, release) => {
    const writer = await start(t, today, { name: 'writer' })
    await writer.publish('large', LARGE, CONFIRMED)
    for (let index = 0; index < 50; index++) await writer.publish(`small/${index}`, index, CONFIRMED)
    const old = await start(t, release, { name: 'old', seeds: [writer.address], maxBody: 2 ** 20 })
    old.keepFor('#')
    const seen = new Set()
    await old.subscribe('#', (_, { topic }) => seen.add(topic), { retained: true, onGap() {} })
    await until(() => seen.size >= 50, 'the small values')
    await writer.publish('large', LARGE, { retain: true })
    await writer.publish('later', 1, { retain: true })
    await until(() => seen.has('later'), 'the value behind a large one')
    t.false(seen.has('large'))
  },
)
