/** A node of release 0.2 and one of today share documents. */

import { createRequire } from 'node:module'
import test from 'ava'
import { local, until } from '../../support/mesh.ts'
import { loadRelease, today, yjsOf } from '../../support/release.ts'

const withRelease = loadRelease('0.2')
const require = createRequire(import.meta.url)

test(
  'a Yjs document syncs both ways with a 0.2 node, whichever node creates it',
  withRelease,
  async (t, release) => {
    const old = await release.library.createNode({ name: 'old', bind: local(0) })
    t.teardown(() => old.close({ drain: 0 }))
    const fresh = await today.library.createNode({
      name: 'new',
      bind: local(0),
      seeds: [old.status().address],
    })
    t.teardown(() => fresh.close({ drain: 0 }))
    const { Doc } = require('yjs')
    const shareOld = (name: string) => new (yjsOf(release).ZmqnetProvider)(old, name, new Doc())
    const shareNew = (name: string) => new (yjsOf(today).ZmqnetProvider)(fresh, name, new Doc())

    for (const [name, first, second] of [
      ['a', shareNew, shareOld],
      ['b', shareOld, shareNew],
    ] as const) {
      const holder = first(name)
      holder.doc.getMap('limits').set('perMinute', 600)
      await until(() => holder.synced || undefined, 'the holder is synced')
      const newcomer = second(name)
      await until(() => newcomer.synced || undefined, 'the newcomer is synced')
      t.is(newcomer.doc.getMap('limits').get('perMinute'), 600)
      newcomer.doc.getMap('limits').set('perMinute', 700)
      await newcomer.confirmed()
      t.is(holder.doc.getMap('limits').get('perMinute'), 700)
    }
  },
)
