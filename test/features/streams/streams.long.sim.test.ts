/**
 * Streams in the simulator. Each rule is tried with a member and with a client as the reader.
 */

import { Readable } from 'node:stream'
import test from 'ava'
import { hostOf } from '../../../src/node/host.ts'
import { simulate } from '../../../src/sim/index.ts'

const NEVER = new Promise(() => {})

/** The verb "job" runs at `workers`. `running` counts the generators that have begun and not ended. */
async function scene(t, party, handler, { workers = ['a'], ...options } = {}) {
  const setup = (node, name) => {
    if (workers.includes(name)) node.handle('job', handler, options)
  }
  const sim = await simulate({ nodes: ['web', ...workers.filter((name) => name !== 'web')], seed: 1, setup })
  t.teardown(() => sim.close())
  const reader = party === 'member' ? sim.node('web') : await sim.client('web')
  await sim.run(1000)
  const collect = async (stream) => {
    const items = []
    try {
      for await (const item of stream) items.push(item)
      return { items }
    } catch (error) {
      return { items, error }
    }
  }
  const read = (body, given) => sim.settle(collect(reader.stream('job', body, given)), 400_000)
  const pending = (name = 'a') => sim.node(name).status().pending
  return { sim, reader, collect, read, pending }
}

function both(title, run) {
  for (const party of ['member', 'client']) test(`${title} (${party})`, (t) => run(t, party))
}

both(
  'F3: stream items of any size arrive in order, unaffected by mutation after their yield',
  async (t, party) => {
    const sizes = [0, 1, 9000, 700_000, 2, 40_000, 3]
    for (const workers of [['a'], ['web']]) {
      const { read } = await scene(
        t,
        party,
        async function* (count) {
          const [value, bytes] = [{ index: 0 }, Buffer.alloc(700_000)]
          for (; value.index < count; value.index += 1) yield value
          for (const size of sizes) yield bytes.fill(size % 251).subarray(0, size)
          yield undefined
        },
        { workers },
      )
      const small = Array.from({ length: 3000 }, (_, index) => ({ index }))
      const items = [...small, ...sizes.map((size) => Buffer.alloc(size, size % 251)), undefined]
      t.deepEqual(await read(3000), { items })
    }
  },
)

both(
  'F3: a stream holds its concurrency slot and stays inside its middleware until it ends',
  async (t, party) => {
    const log = []
    const { sim, reader, collect } = await scene(
      t,
      party,
      async function* (body, { headers }) {
        const workMs = 3000
        yield Object.keys(headers).filter((name) => name !== 'zmqnet.client')
        await sim.sleep(workMs)
        log.push(`last of ${body}`)
      },
      { concurrency: 1 },
    )
    sim.node('a').use(async (_, next, body) => {
      log.push(`begin ${body}`)
      await next()
      log.push(`end ${body}`)
    })
    const streams = [1, 2].map((body) => collect(reader.stream('job', body, { headers: { user: 'x' } })))
    t.deepEqual(await sim.settle(Promise.all(streams)), [{ items: [['user']] }, { items: [['user']] }])
    t.deepEqual(log, ['begin 1', 'last of 1', 'end 1', 'begin 2', 'last of 2', 'end 2'])
  },
)

both(
  'F4: a generator that throws delivers its items, then HANDLER_FAILED, even if middleware catches it',
  async (t, party) => {
    const { sim, read } = await scene(t, party, async function* () {
      yield* [1, 2]
      throw Object.assign(new Error('out of ink'), { code: 'INK' })
    })
    t.like(await read(), { items: [1, 2], error: { code: 'HANDLER_FAILED', remoteCode: 'INK' } })
    sim.node('a').use((_, next) => next().catch(() => 'fine'))
    t.like(await read(), { items: [1, 2], error: { code: 'HANDLER_FAILED' } })
  },
)

both('F4: a stream whose worker dies throws PEER_DOWN, and is not retried', async (t, party) => {
  for (const given of [{ idempotent: true }, { to: 'a' }]) {
    let runs = 0
    const { sim, read } = await scene(
      t,
      party,
      async function* () {
        runs += 1
        yield 1
        sim.after(200, () => sim.crash('a'))
        await NEVER
      },
      { workers: ['a', 'b'] },
    )
    sim.node('a').setLabels({ first: 'yes' })
    await sim.run(200)
    const result = await read(1, { where: { first: 'yes' }, ...given })
    t.like(result, { items: [1], error: { code: 'PEER_DOWN', outcome: 'unknown', peer: 'a' } })
    t.is(runs, 1)
  }
})

both(
  'F5: break, an abort or the deadline ends the generator of a stream and frees its slot',
  async (t, party) => {
    let ends = 0
    const { sim, reader, collect, pending } = await scene(t, party, async function* () {
      try {
        for (;;) yield 'x'.repeat(1000)
      } finally {
        ends += 1
      }
    })
    const controller = new AbortController()
    const streams = [{}, { signal: controller.signal }, { deadline: 500 }].map((given) =>
      reader.stream('job', 1, given),
    )
    await sim.settle(Promise.all(streams.map((stream) => stream.next())))
    await streams[0].return()
    controller.abort()
    await sim.run(1000)
    t.deepEqual([ends, pending()], [3, 0])
    const [left, aborted, late] = await sim.settle(Promise.all(streams.map(collect)))
    t.deepEqual([left, aborted.items, aborted.error.code], [{ items: [] }, [], 'ABORTED'])
    t.true(late.items.length > 0 && late.error.outcome !== 'not-sent')
  },
)

both('F5: a worker frees the slot of a stream whose reader crashes or is partitioned', async (t, party) => {
  const name = party === 'member' ? 'web' : 'client-1'
  for (const [fault, withinMs] of [
    [(sim) => sim.crash('web'), 2500],
    [(sim) => sim.crash(name), 6000],
    [(sim) => sim.partition([name], party === 'member' ? ['a'] : ['a', 'web']), 35_000],
  ]) {
    const { sim, reader, pending } = await scene(t, party, async function* () {
      for (;;) yield 1
    })
    await sim.settle(reader.stream('job').next())
    t.is(pending() > 0, true)
    fault(sim)
    await sim.runUntil(() => sim.node('a').status().pending === 0, withinMs)
  }
})

both(
  'F6: a stream is limited by idle, maxPause and timeout, but not in its total duration',
  async (t, party) => {
    const { sim, reader, collect, read, pending } = await scene(
      t,
      party,
      async function* (kind) {
        const pauseMs = 15_000
        if (kind === 'silent') await NEVER
        for (let count = 0; kind === 'endless' || count < 5; count += 1)
          yield kind === 'slow' ? await sim.sleep(pauseMs).then(() => count) : count
      },
      { concurrency: 1 },
    )
    t.deepEqual(await read('slow'), { items: [0, 1, 2, 3, 4] })
    t.regex((await read('silent', { idle: 2000 })).error.message, /on "a": nothing came for 2000 ms/)
    const paused = reader.stream('job', 'endless', { idle: 2500, maxPause: 8000 })
    await sim.settle(paused.next())
    t.like(await read('slow', { timeout: 4000 }), { error: { code: 'OVERLOADED', safeToRetry: true } })
    await sim.run(6000)
    t.is(pending(), 0)
    const { items, error } = await sim.settle(collect(paused))
    t.true(items.length > 0 && items.length < 1100, 'it ran ahead by one window')
    t.regex(error.message, /nobody read it for 8000 ms/)
  },
)

both(
  'F7: stream() of a plain handler yields one item, and call() of a streaming one suggests stream()',
  async (t, party) => {
    const { sim, reader, collect, read } = await scene(t, party, (body, { isStream }) => [body, isStream])
    t.deepEqual(await read(1), { items: [[1, true]] })
    const file = new Readable({ read() {}, destroy: (_, done) => done(new Error('no such file')) })
    sim.node('a').handle('file', async () => file)
    sim.node('a').handle('none', async function* () {})
    const failure = (verb) => sim.settle(reader.call(verb).catch((error) => error))
    t.like(await failure('none'), { code: 'INVALID_BODY', outcome: 'rejected' })
    t.regex((await failure('file')).message, /"file" streams; read it with stream\(\)/)
    t.true(file.destroyed)
    t.deepEqual(await sim.settle(collect(reader.stream('none'))), { items: [] })
    for (const given of [{ idle: 0 }, { input: 5 }])
      t.is((await read(1, given)).error.code, 'INVALID_ARGUMENT')
  },
)

both('the input of an upload is pulled only as fast as the handler reads it', async (t, party) => {
  let [made, ahead] = [0, 0]
  const { sim, reader, collect } = await scene(t, party, async (_, { input }) => {
    const workMs = 20
    let count = 0
    for await (const _ of input) {
      count += 1
      ahead = Math.max(ahead, made - count)
      await sim.sleep(workMs)
    }
    return count
  })
  function* parts() {
    while (made++ < 600) yield Buffer.alloc(10_000)
  }
  t.is(await sim.settle(reader.call('job', 1, { input: parts() }), 60_000), 600)
  t.true(ahead < 120, `${ahead}`)
  sim.node('a').handle('double', async function* (_, { input }) {
    for await (const number of input) yield 2 * number
  })
  t.deepEqual(await sim.settle(collect(reader.stream('double', 1, { input: [1, 2] }))), { items: [2, 4] })
  t.is(await sim.settle(reader.call('job')), 0)
})

both(
  'F4: an upload whose input throws or stalls fails both in the handler and at the caller',
  async (t, party) => {
    const seen = []
    const { sim, reader } = await scene(t, party, async (_, { input }) => {
      try {
        for await (const item of input) seen.push(item)
        seen.push('complete')
      } catch (error) {
        seen.push(error.code)
      }
    })
    const cause = new Error('disk gone')
    async function* broken() {
      yield 1
      throw cause
    }
    const failure = (given) => sim.settle(reader.call('job', 1, given).catch((error) => error))
    t.like(await failure({ input: broken() }), { code: 'ABORTED', cause })
    const stuck = new Readable({ read() {} })
    t.like(await failure({ input: stuck, idle: 500 }), { code: 'TIMEOUT' })
    await sim.run(500)
    t.deepEqual([seen, stuck.destroyed], [[1, 'ABORTED', 'ABORTED'], true])
  },
)

both(
  'a refused stream fails over with its input to another worker, which can relay it with context.stream',
  async (t, party) => {
    const { sim, read } = await scene(
      t,
      party,
      (_, context) => context.stream('echo', 1, { input: context.input }),
      { workers: ['a', 'b'] },
    )
    sim.node('a').handle('job', () => Promise.reject(hostOf(sim.node('a')).refusal('no server')))
    sim.node('a').handle('echo', (_, { input }) => input)
    await sim.run(200)
    for (let round = 0; round < 4; round += 1)
      t.deepEqual(await read(1, { input: [1, 2] }), { items: [1, 2] })
  },
)

both(
  'E1: a stream finishes although its worker or the node of its reader closes gracefully',
  async (t, party) => {
    for (const name of ['a', 'web']) {
      const { sim, read } = await scene(t, party, async function* () {
        const workMs = 100
        void sim.node(name).close({ drain: 10_000 })
        for (let count = 0; count < 30; count += 1) yield await sim.sleep(workMs).then(() => count)
      })
      t.deepEqual(await read(), { items: [...Array(30).keys()] })
    }
  },
)

both(
  'E4: a stream cut off by the drain timeout throws PEER_DOWN instead of ending normally',
  async (t, party) => {
    const { sim, read } = await scene(t, party, async function* (_, { signal }) {
      yield 1
      void sim.node('a').close({ drain: 500 })
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
    })
    t.like(await read(), { items: [1], error: { code: 'PEER_DOWN' } })
  },
)

both('F2: 150 paused streams do not make another call fail', async (t, party) => {
  const { sim, reader } = await scene(t, party, async function* () {
    for (;;) yield Buffer.alloc(70_000)
  })
  sim.node('a').handle('echo', (body) => body)
  const streams = Array.from({ length: 150 }, () => reader.stream('job'))
  await sim.settle(Promise.all(streams.map((stream) => stream.next())), 30_000)
  t.is((await sim.settle(reader.call('echo', Buffer.alloc(100_000)))).length, 100_000)
  await Promise.all(streams.map((stream) => stream.return()))
})

test("a client's open stream finishes on its closing node, and its next stream starts on another node", async (t) => {
  const { sim, collect } = await scene(t, 'member', async function* () {
    const workMs = 200
    for (let count = 0; count < 20; count += 1) yield await sim.sleep(workMs).then(() => count)
  })
  const client = await sim.client({ seeds: ['web'] })
  await sim.run(1500)
  const first = collect(client.stream('job'))
  await sim.run(500)
  void sim.node('web').close({ drain: 10_000 })
  const items = [...Array(20).keys()]
  t.deepEqual(await sim.settle(Promise.all([first, collect(client.stream('job'))])), [{ items }, { items }])
  t.is(client.node, 'a')
})

test('a closing client finishes its open stream, and rejects new operations with CLOSED', async (t) => {
  const { sim, reader, collect } = await scene(t, 'client', function* () {
    for (let count = 0; count < 5000; count += 1) yield count
  })
  const reading = collect(reader.stream('job'))
  const closed = reader.close({ drain: 5000 })
  await t.throwsAsync(reader.publish('x', 1), { code: 'CLOSED' })
  t.is((await sim.settle(collect(reader.stream('job')))).error.code, 'CLOSED')
  t.deepEqual(await sim.settle(reading), { items: [...Array(5000).keys()] })
  await sim.settle(closed)
})

test('F4: a client that stalls before acknowledging the end of a stream loses no item', async (t) => {
  const { sim, read } = await scene(t, 'client', async function* (workMs) {
    await sim.sleep(workMs)
    for (let count = 0; count < 3; count += 1) yield count
  })
  sim.after(200, () => sim.stall('client-1', 7000))
  t.deepEqual(await read(2500), { items: [0, 1, 2] })
})

test('streams arrive complete and in order despite message loss, duplication and delay', async (t) => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const network = { loss: 0.03, duplicate: 0.03, delayMs: [1, 30] }
    const setup = (node) => node.handle('echo', (_, { input }) => input)
    await using sim = await simulate({ nodes: ['a', 'b'], seed, network, setup })
    const reader = seed % 2 === 0 ? await sim.client('a') : sim.node('a')
    await sim.run(3000)
    const input = Array.from({ length: 3000 }, (_, index) => index)
    const items = []
    const read = async () => {
      for await (const item of reader.stream('echo', 1, { to: 'b', input })) items.push(item)
    }
    await sim.settle(read(), 120_000)
    t.deepEqual(items, input)
  }
})

both(
  'the idle timeout does not fire while a handler reads its upload slowly or calls keepAlive()',
  async (t, party) => {
    const workMs = 200
    const { sim, reader, read } = await scene(t, party, async (steps, context) => {
      let rows = 0
      for await (const _ of context.input) rows += await sim.sleep(workMs).then(() => 1)
      for (let step = 0; step < Math.abs(steps); step += 1) {
        await sim.sleep(workMs)
        if (steps > 0) context.keepAlive()
      }
      return rows
    })
    const slow = { idle: 1000, input: Array(40).fill('row') }
    t.deepEqual(await read(0, slow), { items: [40] })
    t.is(await sim.settle(reader.call('job', 0, slow), 60_000), 40)
    t.deepEqual(await read(40, { idle: 1000 }), { items: [0] })
    t.like(await read(-40, { idle: 1000 }), { error: { code: 'TIMEOUT' } })
  },
)
