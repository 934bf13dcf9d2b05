/**
 * A caller that blocks its event loop has one round trip in each turn. Here, it reads only between its turns,
 * on a clock that the test moves. `npm run soak -- programs` plays the same operations in real processes.
 */

import { EventEmitter, once } from 'node:events'
import test from 'ava'
import { withFeatures } from '../../../src/assembly.ts'
import { PROMPT_TURNS } from '../../../src/base/clock.ts'
import { HIGH_WATER_MARKS, HighWaterMarks } from '../../../src/features/topics/protocol/verbs.ts'
import { OrderedQueue } from '../../../src/node/client/ordered-queue.ts'
import { hostOf } from '../../../src/node/host.ts'
import { createBody, OPERATIONS, readId, WORKERS } from '../../soak/programs/operations.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

const MIB = 1024 * 1024
const TURN_MS = 400
const TURNS = 14
const PUBLISH = {
  serve: (node, work) => node.name === WORKERS[0] && node.subscribe('work', work),
  perform: (caller, body) => caller.publish('work', body),
}

async function play(name, { bytes, perTurn, concurrency, turns = TURNS }) {
  const mesh = new CountedMesh({ caller: { turnMs: () => TURN_MS } })
  const [caller, ...workers] = (await mesh.start('caller', ...WORKERS)).map((node) => withFeatures(node))
  const [operation, ran, errors] = [OPERATIONS[name] ?? PUBLISH, [], []]
  const work = async (body) => {
    ran.push(readId(body))
    return body
  }
  await mesh.run(Promise.all(workers.map((node) => operation.serve(node, work, { concurrency }))))
  await mesh.run(caller.ready())
  await mesh.advance(TURN_MS)
  const read = mesh.holdReading('caller')
  let ended = 0
  for (let turn = 0; turn < turns; turn += 1) {
    for (let item = 0; item < perTurn; item += 1)
      operation.perform(caller, createBody(turn * perTurn + item, bytes[item] ?? bytes)).then(
        () => (ended += 1),
        ({ message }) => errors.push(message),
      )
    await mesh.settle()
    mesh.nowMs += TURN_MS
    read()
    await mesh.turn()
    await mesh.advance(0)
  }
  return { ran, errors, turnsBehind: turns - ended / perTurn }
}

for (const [name, shape] of [
  ['call', { bytes: 10, perTurn: 20, concurrency: 2 }],
  // One slot is overbooked only when the backlog nears the deadline, which takes long at this rate.
  ['call', { bytes: 10, perTurn: 3, concurrency: 1, turns: 80 }],
  ['call', { bytes: 10, perTurn: 20, concurrency: 1 }],
  ['stream', { bytes: 10, perTurn: 8, concurrency: 1 }],
  ['call-by-name', { bytes: MIB, perTurn: 6 }],
  ['one-way', { bytes: MIB, perTurn: 4 }],
  ['one-way', { bytes: 600_000, perTurn: 4 }],
  ['one-way', { bytes: [10, MIB, 20_000, 600_000, 10, MIB, 10], perTurn: 7 }],
  ['publish', { bytes: MIB, perTurn: 8 }],
  ['publish-call', { bytes: MIB, perTurn: 3 }],
  ['publish-call', { bytes: MIB, perTurn: 6 }],
  ['publish-call', { bytes: 200_000, perTurn: 16 }],
  ['stream', { bytes: 60_000, perTurn: 40 }],
  ['stream', { bytes: 10, perTurn: 8, concurrency: 2 }],
  ['stream', { bytes: 200_000, perTurn: 8, concurrency: 2 }],
  // Three windows widen one after the other here, for which the reference gives 20 turns.
  ['stream', { bytes: MIB, perTurn: 5, concurrency: 2, turns: 21 }],
])
  test.serial(
    `K23, K24, V20: a caller with a busy event loop builds no backlog: ${name} ${JSON.stringify(shape)}`,
    async (t) => {
      const { ran, errors, turnsBehind } = await play(name, shape)
      t.deepEqual(errors, [])
      t.true(turnsBehind <= PROMPT_TURNS, `${turnsBehind} turns behind`)
      t.true(ran.length >= ((shape.turns ?? TURNS) - 3) * shape.perTurn, `${ran.length} ran`)
      if (name === 'one-way' || name === 'publish') t.deepEqual(ran, [...ran.keys()])
    },
  )

test('H5: a client sends large messages one at a time, unless the latency is due to its own busy event loop', (t) => {
  const countInFlight = (tookMs, turnMs) => {
    const queue = new OrderedQueue('bravo', { incarnation: () => 1, counter: { next: 0 } })
    const slots = Array.from({ length: 20 }, () => queue.join(MIB, true))
    for (const slot of slots) queue.ready(slot, () => {})
    for (const index of [0, 1]) {
      queue.moved((index + 1) * tookMs, slots[index], turnMs)
      queue.leave(slots[index])
    }
    return slots.filter(({ start }) => start !== undefined).length
  }
  t.deepEqual([countInFlight(400, 0), countInFlight(4000, 400), countInFlight(400, 400)], [1, 1, 12])
})

test.serial(
  'K24: large sends in flight do not time out while the receiver reads them slowly, one by one',
  async (t) => {
    const mesh = new CountedMesh()
    const [sender, receiver] = await mesh.startCold('sender', 'receiver')
    const [read, got, outcomes] = [mesh.holdReading('receiver'), [], []]
    receiver.handle('work', (body) => void got.push(readId(body)))
    for (let id = 0; id < 12; id += 1)
      void sender
        .send('work', createBody(id, MIB), { to: 'receiver' })
        .catch((error) => error)
        .then(({ outcome }) => outcomes.push(outcome))
    for (let turn = 0; turn < 40 && outcomes.length < 12; turn += 1) {
      const count = got.length
      await mesh.settle()
      await mesh.advance(count === 0 ? 100 : 900)
      read(() => got.length > count)
    }
    t.deepEqual([got, [...new Set(outcomes)]], [[...Array(12).keys()], ['delivered']])
  },
)

test.serial(
  'F3: only 32 streams of a reader with a busy event loop get the large initial window',
  async (t) => {
    const mesh = new CountedMesh({ reader: { turnMs: () => TURN_MS } })
    const [reader, worker] = (await mesh.start('reader', 'worker')).map((node) => withFeatures(node))
    const counts = Array(40).fill(0)
    worker.handle('endless', async function* (id) {
      for (;;) {
        counts[id] += 1
        yield Buffer.alloc(16 * 1024)
      }
    })
    await mesh.run(Promise.all(counts.map((_, id) => reader.stream('endless', id).next())))
    await mesh.settle()
    t.deepEqual(counts, [...Array(32).fill(128), ...Array(8).fill(4)])
  },
)

test.serial(
  'F4: middleware can rerun a stream handler while the reader has not acknowledged its end',
  async (t) => {
    const mesh = new CountedMesh()
    const [reader, worker] = (await mesh.start('reader', 'worker')).map((node) => withFeatures(node))
    let runs = 0
    worker.use((_, next) => next().catch(next))
    worker.handle('flaky', async function* () {
      runs += 1
      if (runs === 1) throw new Error('not yet')
      for (let id = 0; id < 4; id += 1) yield createBody(id, 100_000)
    })
    const ids = []
    const read = async () => {
      for await (const body of reader.stream('flaky')) ids.push(readId(body))
    }
    await mesh.run(read())
    t.deepEqual(ids, [0, 1, 2, 3])
  },
)

test.serial(
  'T24: a high-water mark that overtakes live messages does not delay their delivery',
  async (t) => {
    const mesh = new CountedMesh()
    const nodes = await mesh.start('publisher', 'reader')
    const [host, [publisher, reader], got] = [hostOf(nodes[0]), nodes.map((node) => withFeatures(node)), []]
    await mesh.run(reader.subscribe('work', (body) => void got.push(body)))
    await mesh.run(publisher.ready())
    mesh.holdReading('publisher')
    const heads = [{ topic: 'work', last: 2, ageMs: 0 }]
    const marks = {
      publisher: 'publisher',
      incarnation: host.incarnation,
      heads,
      isForgotten: false,
      isEnd: false,
    }
    void host.call(HIGH_WATER_MARKS, HighWaterMarks.encode(marks), { to: 'reader' })
    await mesh.settle()
    void publisher.publish('work', 'first')
    await mesh.turn()
    await mesh.settle()
    t.deepEqual(got, ['first'])
  },
)

test.serial('F4: a worker that closes after its handler has ended delivers the last items', async (t) => {
  const mesh = new CountedMesh({ reader: { turnMs: () => TURN_MS } })
  const [reader, worker] = (await mesh.start('reader', 'worker')).map((node) => withFeatures(node))
  worker.handle('file', async function* () {
    for (let id = 0; id < 100; id += 1) yield createBody(id, 16_000)
    await worker.close({ background: true })
  })
  await mesh.run(reader.ready())
  const [read, got] = [mesh.holdReading('reader'), []]
  const loop = async () => {
    for await (const body of reader.stream('file', 1, { to: 'worker' })) got.push(readId(body))
  }
  loop().then(
    () => got.push('end'),
    ({ message }) => got.push(message),
  )
  for (let turn = 0; turn < TURNS; turn += 1) {
    await mesh.turn()
    await mesh.advance(TURN_MS)
    read()
  }
  t.deepEqual(got, [...Array(100).keys(), 'end'])
})

test.serial('F3: a single event loop stall of a stream reader does not enlarge the read-ahead', async (t) => {
  const mesh = new CountedMesh({ reader: { turnMs: (which) => (which === 'recent' ? TURN_MS : 0) } })
  const [reader, worker] = (await mesh.start('reader', 'worker')).map((node) => withFeatures(node))
  let count = 0
  worker.handle('endless', async function* () {
    for (;;) {
      count += 1
      yield Buffer.alloc(16 * 1024)
    }
  })
  await mesh.run(reader.stream('endless').next())
  await mesh.settle()
  t.is(count, 4)
})

/** Makes 40 calls in each of 30 turns. Returns their order of starts, and the most that left in a turn. */
async function overbook(names, options, work = () => {}, concurrency = 2) {
  const mesh = new CountedMesh({ caller: { turnMs: () => TURN_MS } })
  const [caller, ...workers] = (await mesh.start('caller', ...names)).map((node) => withFeatures(node))
  const started = []
  for (const worker of workers)
    worker.handle('work', async (id) => started.push(id) && (await work(id, hostOf(worker))), {
      concurrency,
    })
  await mesh.run(caller.ready())
  await mesh.advance(TURN_MS)
  const read = mesh.holdReading('caller')
  let most = 0
  for (let turn = 0; turn < 30; turn += 1) {
    for (let id = 0; id < 40; id += 1) caller.call('work', 40 * turn + id, options).catch(() => {})
    await mesh.settle()
    await mesh.advance(TURN_MS)
    const sent = mesh.takeSent().flatMap(({ messages }) => messages)
    most = Math.max(most, sent.filter(({ verb }) => verb === 'work').length)
    read()
    await mesh.turn()
  }
  return { started, most }
}

test.serial(
  'V20: a busy caller exceeds the concurrency of workers only with idempotent calls, if the deadline is far',
  async (t) => {
    t.is((await overbook(WORKERS, { deadline: 6_000_000 })).most, 2 * WORKERS.length)
    t.true((await overbook(WORKERS, { deadline: 6_000_000, idempotent: true })).most >= 40)
  },
)

test.serial(
  'V20: the calls of a busy caller start in order, although they queue at the only worker',
  async (t) => {
    const msOf = (id) => (id % 7 === 6 ? (1.2 + 0.4 * (id % 5)) * TURN_MS : 2)
    const work = (id, host) => new Promise((done) => host.after(msOf(id), done))
    const { started, most } = await overbook(['worker'], { deadline: 20_000 }, work, 1)
    t.true(most > 2 && started.length > 20, `${most} left in a turn, and ${started.length} started`)
    t.deepEqual(started, [...started.keys()])
  },
)

/** A reader that has stalled once, until the test sets `loop.isSteady`. */
async function startStalledReader(options) {
  const loop = { isSteady: false }
  const turnMs = (which) => (which === 'recent' || loop.isSteady ? TURN_MS : 0)
  const mesh = new CountedMesh({ reader: { turnMs } })
  const [reader, worker] = (await mesh.start('reader', 'worker')).map((node) => withFeatures(node))
  const made = []
  async function* rows({ index, length }) {
    for (made[index] = 1; made[index] < length; made[index] += 1) yield Buffer.alloc(16 * 1024)
  }
  worker.handle('rows', rows, options)
  await mesh.run(reader.ready())
  await mesh.advance(TURN_MS)
  const open = (count, length = 64) =>
    Array.from({ length: count }, (_, index) => reader.stream('rows', { index, length }).next())
  return { loop, mesh, made, open, reader, worker }
}

test.serial(
  'F3: streams opened in the first event loop turn of a CPU-bound loop get the large read-ahead',
  async (t) => {
    const { loop, mesh, made, open } = await startStalledReader({})
    const firsts = open(2)
    loop.isSteady = true
    await mesh.run(Promise.all(firsts))
    await mesh.settle()
    t.deepEqual(made, [64, 64])
  },
)

test.serial(
  'F3: after a single reader stall, streams keep a small read-ahead if none waits for a worker slot',
  async (t) => {
    const { mesh, made, open } = await startStalledReader({ concurrency: 2 })
    await mesh.run(Promise.all(open(2)))
    for (let second = 0; second < 4; second += 1) await mesh.advance(1000)
    t.deepEqual(made, [4, 4])
  },
)

test.serial(
  'F3: after a single reader stall, streams read ahead to free the worker slots that others wait for',
  async (t) => {
    const { mesh, made, open } = await startStalledReader({ concurrency: 2 })
    const firsts = Promise.all(open(5))
    for (let second = 0; second < 4; second += 1) await mesh.advance(1000)
    t.deepEqual(made, [64, 64, 64, 64, 64])
    await firsts
  },
)

test.serial(
  'F3: once a reader has requested the large read-ahead, its later streams get it too',
  async (t) => {
    const { loop, mesh, made, open } = await startStalledReader({})
    const firsts = open(1, 1000)
    loop.isSteady = true
    await mesh.run(Promise.all(firsts))
    await mesh.settle()
    loop.isSteady = false
    await mesh.run(Promise.all(open(2)))
    await mesh.settle()
    t.deepEqual(made, [64, 64])
  },
)

for (const [title, options, slotMs, outcome] of [
  ['gets one extra round trip added to its start timeout', {}, 11_000, 'started'],
  ['also gets the extra round trip with the option "wait"', { wait: 5000 }, 11_000, 'started'],
  ['still times out if no slot becomes free in the extended time', {}, 13_000, 'not-sent'],
  ['has a short timeout at most doubled', { timeout: 400 }, 1400, 'not-sent'],
])
  test.serial(`F6: a stream queued behind one whose read-ahead is deferred ${title}`, async (t) => {
    const { mesh, reader, worker } = await startStalledReader({})
    const slot = new EventEmitter()
    const freed = once(slot, 'free')
    async function* held() {
      yield await freed
    }
    worker.handle('held', held, { concurrency: 1 })
    await mesh.advance(TURN_MS)
    const first = reader.stream('held').next()
    const second = reader.stream('held', 0, options).next()
    const ended = second.then(
      () => 'started',
      (error) => error.outcome,
    )
    for (let ms = 0; ms < slotMs; ms += 200) await mesh.advance(200)
    slot.emit('free')
    await mesh.run(first)
    t.is(await mesh.run(ended), outcome)
  })
