/** The rules of the channel, in the simulator. An item has its number in its first bytes. */

import test, { type ExecutionContext } from 'ava'
import { OrderedChannels } from '../../../src/features/channel/channels.ts'
import { BATCH } from '../../../src/features/channel/messages.ts'
import { hostOf } from '../../../src/node/host.ts'
import { simulate } from '../../../src/sim/index.ts'

const VERB = 'zmqnet.test'
const MIB = 1024 * 1024
const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index)

async function start(t: ExecutionContext, seed = 1) {
  const heard: number[] = []
  const losses: string[] = []
  const ends = new Map<string, OrderedChannels>()
  const receive = (item: Uint8Array) => heard.push(Buffer.from(item.subarray(0, 4)).readUInt32BE())
  const sim = await simulate({
    seed,
    nodes: ['here', 'there'],
    setup(node, name) {
      ends.set(name, new OrderedChannels(hostOf(node), { name: 'test', verb: VERB, receive }))
      node.on('channel:lost', ({ direction, reason, count }) =>
        losses.push(`${direction} ${reason} ${count}`),
      )
    },
  })
  t.teardown(() => sim.close())
  await sim.run(1000)
  const write = (number: number, sizeBytes = 4): void => {
    const item = Buffer.alloc(sizeBytes)
    item.writeUInt32BE(number)
    ends.get('here')?.write('there', item)
  }
  return { sim, heard, losses, write }
}

test('F1: a channel delivers items of all sizes once and in order, despite loss, duplication and reordering', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { sim, heard, losses, write } = await start(t, seed)
    sim.setFaults({ loss: 0.1, duplicate: 0.1, reorder: 0.2 })
    for (const number of upTo(200)) {
      write(number, number % 70 === 0 ? 2 * MIB : 4)
      await sim.run(100)
    }
    await sim.runUntil(() => heard.length >= 200)
    t.deepEqual([heard, losses], [upTo(200), []])
  }
})

test('F1: a channel batches the items written in one event loop turn', async (t) => {
  const { sim, heard, write } = await start(t)
  for (const number of upTo(1000)) write(number)
  const sent = () => sim.node('here').status().counters.sent
  const before = sent()
  await sim.runUntil(() => heard.length === 1000)
  t.true(sent() - before < 5)
})

test('F1, F2: a duplicate batch is acknowledged but delivered once, and an invalid batch is refused', async (t) => {
  const { sim, heard } = await start(t)
  const give = (body: unknown) => sim.settle(sim.node('here').call(VERB, body, { to: 'there' }))
  const fields = { fromIncarnation: 1, sequence: 1, dropped: 0, waiting: 0, items: [Buffer.alloc(4)] }
  const batch = BATCH.encode({ ...fields, toIncarnation: sim.node('there').incarnation })
  t.false(await give('nonsense'))
  t.false(await give(BATCH.encode({ ...fields, toIncarnation: 1 })))
  t.deepEqual([await give(batch), await give(batch), heard], [true, true, [0]])
})

test('F1: a channel loses no item in a short partition, and both ends emit channel:lost after a long one', async (t) => {
  const { sim, heard, losses, write } = await start(t)
  for (const ms of [15_000, 40_000]) {
    sim.partition(['here'], ['there'])
    await sim.run(5000)
    write(ms)
    await sim.run(ms)
    write(ms + 1)
    sim.heal()
    await sim.run(15_000)
  }
  write(0)
  await sim.run(1000)
  t.deepEqual(heard, [15_000, 15_001, 0])
  t.deepEqual(losses, ['out unreachable 1', 'out unreachable 1', 'in dropped 2'])
})

test('F1: a channel keeps working after a queue overflow and an oversized item, and reports the losses', async (t) => {
  const { sim, heard, losses, write } = await start(t)
  write(0, 65 * MIB)
  write(1)
  write(2)
  await sim.run(1000)
  write(3)
  await sim.run(1000)
  t.deepEqual([heard, losses], [[3], ['out overflow 2', 'out unsendable 1', 'in dropped 3']])
})

test('F1: a restarted receiver gets no items meant for its old process, and a restarted sender loses none', async (t) => {
  const { sim, heard, losses, write } = await start(t)
  sim.crash('there')
  write(0)
  await sim.restart('there')
  await sim.run(3000)
  write(1)
  await sim.stop('here')
  await sim.restart('here')
  await sim.run(3000)
  write(2)
  await sim.run(1000)
  t.deepEqual([heard, losses], [[1, 2], ['out gone 1']])
})

test('F1: both ends emit channel:lost for the items still unsent when the drain timeout ends', async (t) => {
  const { sim, heard, losses, write } = await start(t)
  sim.setFaults({ delayMs: [20, 20] })
  for (const number of upTo(20)) write(number, 200_000)
  await sim.stop('here', { drain: 100 })
  await sim.runUntil(() => losses.length === 2)
  t.regex(losses.join(), new RegExp(`^out closed \\d+,in gone ${20 - heard.length}$`))
})

test('F1: close() does not wait to flush a channel whose receiver is dead', async (t) => {
  const { sim, losses, write } = await start(t)
  sim.crash('there')
  write(0)
  await sim.run(5000)
  await sim.settle(sim.node('here').close({ drain: 60_000 }), 1000)
  t.deepEqual(losses, ['out closed 1'])
})
