/** The code of the guide to clients, with nodes of the test in place of its addresses and its invitation. */

import type { ExecutionContext } from 'ava'
import { Authority, type ConnectOptions } from '../../../src/index.ts'
import { freePorts } from '../../support/mesh.ts'
import { evaluate, libraryFor, printsItsComments, testPage } from '../page.ts'
import { farmFor, workerFor } from './farm.ts'

/** A `connect` that replaces some options of the page. */
function connectWith(t: ExecutionContext, own: { seeds: string[] } | { invite: string }) {
  return { connect: (options: ConnectOptions) => libraryFor(t).connect({ ...options, ...own }) }
}

testPage('docs/guides/clients.md', {
  "network: 'farm'": async (t, code) => {
    await workerFor(t)
    await printsItsComments(t, code)
  },
  'script.invite': async (t, code) => {
    const [port] = await freePorts(1)
    const authority = Authority.create('farm')
    const invited = authority.invite('worker', { address: `127.0.0.1:${port}` })
    const worker = await libraryFor(t).createNode({ invite: invited.line })
    worker.handle('square', (number) => number ** 2)
    const { line } = authority.invite('script', { client: true, allow: ['square'] })
    await printsItsComments(t, code, connectWith(t, { invite: line }))
  },
  "network: 'home'": async (t, code) => {
    await workerFor(t, 'home')
    await printsItsComments(t, code)
  },
  onGap: async (t, code) => {
    const { worker, caller } = await farmFor(t)
    const { value: client, printed } = await evaluate(
      t,
      code,
      connectWith(t, { seeds: [caller.address] }),
      'client',
    )
    await caller.close()
    t.deepEqual(await printed.first(1), ['may have missed messages: interrupted'])
    t.is(await client.call('square', 7), 49)
    t.is(client.node, worker.name)
  },
  spread: async (t, code) => {
    const { worker, caller } = await farmFor(t)
    const { printed } = await evaluate(t, code, connectWith(t, { seeds: [caller.address] }))
    t.true([worker, caller].some(({ name }) => printed.lines[0] === `connected to ${name}`))
  },
})
