/** Retained values, wills and the store in a mesh that still has nodes of release 0.2. */

import test from 'ava'
import { HANGS_MS, local, temporaryFolder, until } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'

const withRelease = loadRelease('0.2')

test(
  'a 0.2 node gets retained values and wills as plain messages, and its clients get a version error',
  withRelease,
  async (t, release) => {
    const old = await release.library.createNode({ name: 'old', bind: local(0), seeds: [] })
    const store = { dir: temporaryFolder(t) }
    const node = await today.library.createNode({ name: 'new', bind: local(0), seeds: [old.address], store })
    const client = await today.library.connect('old', { seeds: [old.address] })
    t.teardown(() => Promise.all([client, node, old].map((each) => each.close({ drain: 0 }))))
    const seen = []
    await old.subscribe('#', (value, { topic }) => seen.push(`${topic} ${value}`))
    await Promise.all([node.ready(HANGS_MS), old.ready(HANGS_MS)])
    await node.will('status', 'offline', { retain: true })
    await node.publish('/empty//levels', 1, { retain: true })
    t.like(await node.publish('status', 'online', { retain: true, until: 'all' }), {
      ok: true,
      acked: ['old'],
    })
    t.is(await node.retained('status'), 'online')
    const uses = [
      client.retained('status'),
      client.subscribe('#', { retained: true }),
      client.store.get('key'),
    ]
    for (const { reason } of await Promise.allSettled(uses))
      t.regex(reason.message, /"old" runs a release without/)
    await t.throwsAsync(client.publish('plain', 2, { retain: true }), {
      message: /published as an ordinary message/,
    })
    await node.close({ drain: HANGS_MS })
    await until(() => seen.length >= 3, 'the will')
    t.deepEqual(seen, ['status online', 'plain 2', 'status offline'])
  },
)
