/** The code of the guide to Yjs does what the guide says. */

import type { ExecutionContext } from 'ava'
import * as Y from 'yjs'
import { ZmqnetProvider } from '../../../src/integrations/yjs/provider.ts'
import { HANGS_MS, until } from '../../support/mesh.ts'
import { evaluate, libraryFor, printsItsComments, testPage } from '../page.ts'

/** A node, and the provider of another one. */
async function mesh(t: ExecutionContext) {
  const { createNode } = libraryFor(t)
  const other = new ZmqnetProvider(await createNode({ network: 'farm' }), 'settings', new Y.Doc())
  const node = await createNode({ network: 'farm' })
  await node.ready(HANGS_MS)
  return { node, other }
}

async function shared(t: ExecutionContext) {
  const { node, other } = await mesh(t)
  other.doc.getMap('limits').set('perMinute', 600)
  const doc = new Y.Doc()
  return { other, doc, provider: new ZmqnetProvider(node, 'settings', doc) }
}

testPage(
  'docs/guides/yjs.md',
  {
    'limits.observe(': async (t, code) => {
      const scene = await mesh(t)
      await printsItsComments(t, code, scene)
      t.is(await until(() => scene.other.doc.getMap('limits').get('perMinute'), 'the change'), 600)
    },
    'confirmed(': async (t, code) => {
      const scene = await shared(t)
      await scene.other.confirmed()
      await evaluate(t, code, scene)
      t.is(scene.other.doc.getMap('limits').get('perMinute'), 900)
    },
    setLocalState: async (t, code) => {
      const scene = await shared(t)
      const { printed } = await evaluate(t, code, scene)
      t.regex(printed.lines.join(), /user: 'Ada'/)
      const state = await until(() => scene.other.awareness.getStates().get(scene.doc.clientID)?.user, 'Ada')
      t.is(state, 'Ada')
    },
  },
  shared,
)
