/**
 * Where a lone surrogate is refused, and the warning where it is replaced. table.sim.test.ts has the replacement
 * in each operation. The warning comes once for a process, so this file has its own.
 */

import test from 'ava'
import { clip } from '../../../src/base/text.ts'
import { simulate } from '../../../src/sim/index.ts'
import { all, FAR, scene } from '../parties/scene.ts'

const HALF = 'a\ud83c'
const warnings = []
process.removeAllListeners('warning').on('warning', ({ message }) => warnings.push(message))

test.serial(
  'replacing a lone surrogate warns once for user data, and never for an error message',
  async (t) => {
    await using sim = await simulate({ seed: 1, nodes: ['hub', 'far'] })
    const [hub, far] = [sim.node('hub'), sim.node('far')]
    far.handle('parse', (text) => JSON.parse(text))
    far.handle('cut', (text) => ({ titles: [text.slice(0, 2)] }))
    await sim.run(1000)
    const error = await sim.settle(hub.call('parse', '🎉 hi').catch((thrown) => thrown))
    t.true(error.remote.message.isWellFormed())
    t.deepEqual(warnings, [])
    for (const to of ['far', undefined])
      t.deepEqual(await sim.settle(hub.call('cut', 'a🎉', { to })), { titles: ['a\ufffd'] })
    await new Promise(setImmediate)
    t.is(warnings.length, 1)
    t.regex(warnings[0], /lone surrogate .* U\+FFFD/)
  },
)

test('clip never splits a surrogate pair, and replaces a lone surrogate with U+FFFD', (t) => {
  t.deepEqual(
    [1, 2, 3, 4].map((length) => clip('a🎉b', length)),
    ['a', 'a', 'a🎉', 'a🎉b'],
  )
  t.is(clip(`${HALF}b`, 10), 'a\ufffdb')
})

scene(
  'a lone surrogate is refused in keys, names, ids, topics, headers and options',
  // biome-ignore lint/complexity/noExcessiveLinesPerFunction: one scenario, whose steps build on each other
  async (t, { sim, party, far, isClient, failure }) => {
    const ran = []
    for (const verb of ['work', 'message', 'a\ufffd']) far.handle(verb, (body) => void ran.push(body))
    await sim.settle(far.subscribe('#', (value) => void ran.push(value)))
    await sim.run(1000)
    const { store, jobs } = party
    const headers = [{ tag: HALF }, { [HALF]: 'tag' }]
    const sent = [{ id: HALF }, ...headers.map((each) => ({ headers: each }))]
    // A member uses these only to choose a worker. A client sends them to its node.
    const routing = isClient ? [{ key: HALF }, { where: { zone: HALF } }, { to: HALF }] : []
    const attempts = [
      ...[...sent, ...routing].flatMap((options) => [
        () => party.call('work', HALF, options),
        () => all(party.stream('work', HALF, options)),
        () => party.call('work', HALF, { ...options, input: ['item'] }),
      ]),
      ...sent.flatMap((options) => [
        () => party.call('work', HALF, { ...FAR, ...options }),
        () => party.call('work', HALF, { to: 'hub', ...options }),
        () => jobs.add('work', HALF, options),
      ]),
      ...headers.flatMap((each) => [
        () => party.send('work', HALF, { ...FAR, headers: each }),
        () => party.publish('news', HALF, { headers: each }),
        () =>
          isClient
            ? party.message(HALF, { headers: each })
            : party.broadcast('work', HALF, { headers: each }),
      ]),
      ...[{ [HALF]: 1 }, [HALF, { [HALF]: 1 }]].flatMap((body) => [
        () => party.call('work', body),
        () => party.send('work', body, FAR),
        () => party.publish('news', body),
        () => store.put('key', body),
        () => jobs.add('work', body),
      ]),
      () => party.call(HALF, 1),
      () => party.call(HALF, 1, FAR),
      () => party.send(HALF, 1, FAR),
      () => party.send('work', 1, { to: HALF }),
      () => all(party.stream(HALF, 1)),
      () => party.publish(HALF, 1),
      () => party.publish('news', 1, { until: { group: HALF } }),
      () => party.subscribe(HALF),
      () => party.subscribe('news', { group: HALF }),
      () => party.retained(HALF),
      () => store.put(HALF, 1),
      () => store.get(HALF),
      () => store.delete(HALF),
      () => store.increment(HALF),
      () => store.list(HALF),
      () => store.list('', { after: HALF }),
      () => all(store.watch(HALF)),
      () => store.transaction({ put: { [HALF]: 1 } }),
      () => store.transaction({ if: { [HALF]: null }, put: { key: 1 } }),
      () => store.lock(HALF, () => {}),
      () => jobs.add(HALF, 1),
      () => jobs.add('work', 1, { with: { put: { [HALF]: 1 } } }),
      () => jobs.add('work', 1, { id: 'daily', cron: '0 0 * * *', timezone: HALF }),
      () => jobs.cancel('work', HALF),
      ...(isClient
        ? []
        : [
            () => party.handle(HALF, () => {}),
            () => party.announce('note', HALF),
            () => party.setLabels({ zone: HALF }),
            () => party.run(HALF, () => {}),
            () => party.will(HALF, 1),
            () => party.will('news', 1, { headers: headers[0] }),
          ]),
    ]
    for (const attempt of attempts) {
      const { code, message } = await failure((async () => attempt())())
      t.is(code, 'INVALID_ARGUMENT', `${attempt}: ${message}`)
      t.true(message.isWellFormed())
    }
    t.deepEqual(ran, [])
    t.deepEqual((await sim.settle(store.list())).entries, [])
  },
  { jobs: ['far'], modes: [false] },
)

scene(
  'a lone surrogate is refused in the items of a stream and of an upload',
  async (t, { sim, party, far, failure }) => {
    const items = []
    far.handle('down', async function* () {
      yield HALF
    })
    far.handle('up', async (_, { input }) => items.push(...(await all(input))))
    await sim.run(1000)
    t.regex((await failure(all(party.stream('down')))).message, /lone surrogate/)
    t.regex((await failure(party.call('up', 0, { input: [HALF] }))).message, /lone surrogate/)
    t.deepEqual(items, [])
  },
  { modes: [false] },
)
