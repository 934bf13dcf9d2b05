/**
 * No callback of a program ends the process, whether it throws or rejects. ava fails a file that leaves a
 * rejection unhandled. The adapters have this test beside their others.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'
import { HANGS_MS, local, startClient, startNode, temporaryFolder, until } from '../../support/mesh.ts'

const FAILURES = {
  throws: (error) => {
    throw error
  },
  rejects: (error) => Promise.reject(error),
}
const PATIENT = { deadline: HANGS_MS }
const SILENT = { debug() {}, info() {}, warn() {}, error() {} }
const schemaOf = (validate) => ({ '~standard': { version: 1, vendor: 'test', validate } })

/** The error of these callbacks is logged. Each gets the party, its node, and the callback. */
const LOGGED = {
  onGap: (party, hub, onGap) => missMessage(party, hub, { onGap }),
  'the handler of a subscription': async (party, hub, callback) => {
    await party.subscribe('news', callback)
    await hub.publish('news', 1)
  },
  'the handler of a group': async (party, hub, callback) => {
    await party.subscribe('news', callback, { group: 'mail' })
    await hub.publish('news', 1, { until: { group: 'mail' } })
  },
  'onGap of a group': async (party, hub, onGap) => {
    await party.subscribe('news', () => Promise.reject(new Error('other')), {
      group: 'mail',
      attempts: 1,
      onGap,
    })
    await hub.publish('news', 1, { until: { group: 'mail' } })
  },
}
const LOGGED_AT_NODES = {
  on: async (party, hub, callback) => {
    party.on('topic:gap', callback)
    await missMessage(party, hub, {})
  },
  every: (node, _, callback) => node.every(1, callback),
  run: (node, _, callback) => node.run('task', callback),
  'the handler of a send': async (node, _, callback) => {
    node.handle('note', callback)
    await node.send('note', 1, { to: node.name })
  },
}
/** The error of these callbacks fails their operation. */
const RETURNED = {
  'the work of a lock': (party, _, callback) => party.store.lock('door', callback),
  'the change of store.update': (party, _, callback) => party.store.update('door', callback, PATIENT),
  'the id of map': (party, _, id) => firstOf(party.map('echo', [1], { id })),
  'the key of map': (party, _, key) => firstOf(party.map('echo', [1], { key })),
  'a middleware': (party, hub, callback) => {
    hub.use(callback)
    return party.call('echo', 1, PATIENT)
  },
  'a schema': (party, hub, callback) => {
    hub.handle('echo', () => {}, { body: schemaOf(callback) })
    return party.call('echo', 1, PATIENT)
  },
}

async function firstOf(results) {
  for await (const { error } of results) if (error !== undefined) throw error
}

/** Asks for more history than the publisher has kept. */
async function missMessage(party, hub, options) {
  for (const value of [1, 2]) await hub.publish('news', value, { keep: 1 })
  await party.subscribe('news', () => {}, { history: 2, ...options })
}

async function start(t, role, fail, { log, store } = {}) {
  const seen = { lines: [], calls: 0 }
  const note = (text) => void seen.lines.push(text)
  const own = { log: log ?? { ...SILENT, warn: note, error: note } }
  const options = { name: 'hub', bind: local(0), seeds: [], store: store && { dir: temporaryFolder(t) } }
  const hub = await startNode(t, { ...options, log: SILENT, ...(role === 'node' && own) })
  hub.handle('echo', (body) => body)
  const party = role === 'node' ? hub : await startClient(t, 'hub', { seeds: [hub.address], ...own })
  const callback = () => {
    seen.calls += 1
    return fail(new Error('the chat service is down'))
  }
  return { party, hub, callback, seen }
}

for (const [how, fail] of Object.entries(FAILURES)) {
  for (const role of ['node', 'client']) {
    for (const [name, play] of Object.entries({ ...LOGGED, ...(role === 'node' && LOGGED_AT_NODES) }))
      test(`if ${name} ${how} at a ${role}, the error is logged`, async (t) => {
        const { party, hub, callback, seen } = await start(t, role, fail)
        await play(party, hub, callback)
        await until(() => seen.lines.some((text) => text.includes('chat service')), 'the error in the log')
        t.is(await party.call('echo', 1, PATIENT), 1)
      })

    for (const [name, play] of Object.entries(RETURNED))
      test(`if ${name} ${how} at a ${role}, the operation fails`, async (t) => {
        const { party, hub, callback, seen } = await start(t, role, fail, {
          store: /lock|store/.test(name) || undefined,
        })
        await t.throwsAsync(play(party, hub, callback))
        t.is(seen.calls, 1)
      })

    test(`if onProgress ${how} at a ${role}, the call succeeds`, async (t) => {
      const { party, hub, callback, seen } = await start(t, role, fail)
      const sender =
        role === 'node' ? await startNode(t, { name: 'far', bind: local(0), seeds: [hub.address] }) : party
      const options = { ...PATIENT, wait: HANGS_MS, onProgress: callback }
      t.is((await sender.call('echo', Buffer.alloc(2_000_000), options)).length, 2_000_000)
      t.true(seen.calls > 0)
    })
  }

  test(`if the logger ${how}, the node still handles calls`, async (t) => {
    let calls = 0
    const write = () => {
      calls += 1
      return fail(new Error('the log service is down'))
    }
    for (const info of ['info', 'log']) {
      calls = 0
      const { party } = await start(t, 'node', fail, {
        log: { debug: write, [info]: write, warn: write, error: write },
      })
      t.is(await party.call('echo', 1, PATIENT), 1)
      t.true(calls > 0)
    }
  })

  test(`if a task of a simulation ${how}, the simulation fails`, async (t) => {
    const sim = await simulate({ seed: 1, nodes: ['alpha'] })
    const task = () => fail(new Error('no stock'))
    sim.after(10, how === 'throws' ? task : async () => await task())
    await t.throwsAsync(sim.run(1000), { message: /no stock/ })
  })

  test(`if the setup of a simulation ${how}, the simulation fails`, async (t) => {
    const play = async () => {
      const task = () => fail(new Error('no handler'))
      const setup = how === 'throws' ? task : async () => await task()
      const sim = await simulate({ seed: 1, nodes: ['alpha'], setup })
      await sim.run(1000)
    }
    await t.throwsAsync(play, { message: /no handler/ })
  })
}

test('the setup of a simulation may return a promise whose rejection the test handles', async (t) => {
  let call: Promise<unknown>
  const setup = (node) => {
    call = node.call('missing', 1, { deadline: 500 })
    return call
  }
  await using sim = await simulate({ seed: 1, nodes: ['alpha'], setup })
  t.is(await sim.settle(call.catch(({ code }) => code)), 'NO_PROVIDER')
  await t.notThrowsAsync(sim.run(100))
})
