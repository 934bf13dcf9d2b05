/**
 * For its own clients, a server with the adapter does exactly what one without it does. Random programs run
 * on both. The clients are stand-ins for the connections of Engine.IO, which note each packet.
 */

import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { Server, type Socket } from 'socket.io'
import type { Random } from '../../../src/base/random.ts'
import { createAdapter } from '../../../src/integrations/socket.io/adapter.ts'
import { hostOf } from '../../../src/node/host.ts'
import { randomFor, simulate } from '../../../src/sim/index.ts'

const CLIENTS = 4
const STEPS = 25
const ROOMS = ['red', 'green', 'blue']

function connect(engine: EventEmitter, note: (text: string) => void): void {
  const connection = Object.assign(new EventEmitter(), {
    protocol: 4,
    readyState: 'open',
    request: { headers: {}, connection: {}, url: '/' },
    transport: { writable: true },
    close: () => note('is closed'),
    write(packet: string | Buffer) {
      // The first has a random id.
      if (packet[0] !== '0') note(`gets ${packet}`)
      const [, id] = /^(?:2|5\d+-)(\d+)\[/.exec(`${packet}`) ?? []
      if (id !== undefined) setImmediate(() => connection.emit('data', `3${id}["ok"]`))
    },
  })
  engine.emit('connection', connection)
  connection.emit('data', '0')
}

function stepsOf(server: Server, sockets: readonly Socket[], random: Random, log: string[]) {
  const pick = <T>(list: readonly T[]): T => list[random.below(list.length)]
  const state = { count: 0 }
  const some = () =>
    pick([
      () => server.timeout(60_000),
      () => server.to(pick(ROOMS)),
      () => server.to(pick(sockets).id).to(pick(ROOMS)),
      () => server.except(pick(ROOMS)),
      () => server.local,
      () => server.volatile,
      () => pick(sockets).broadcast,
    ])()
  return [
    () => some().emit('state', state),
    () => some().emit('bytes', Buffer.from(`${state.count}`)),
    () => some().emit('wrong', 1n),
    () => pick(sockets).emit('direct', state),
    // Short, because a client that is disconnected never answers. The program does not see the timeout.
    () =>
      some()
        .timeout(1)
        .emit('question', state, () => {}),
    () => (state.count += 1),
    () => pick(sockets).join(pick(ROOMS)),
    () => pick(sockets).leave(pick(ROOMS)),
    () => some().socketsJoin(pick(ROOMS)),
    () => some().socketsLeave(pick(ROOMS)),
    () => random.below(4) === 0 && pick(sockets).disconnect(random.below(2) === 0),
    () => random.below(4) === 0 && some().disconnectSockets(random.below(2) === 0),
    async () => log.push(`found ${(await some().fetchSockets()).map(({ data }) => data)}`),
    () => nextTurn(),
  ]
}

async function play(server: Server, seed: number): Promise<string[]> {
  const log: string[] = []
  const sockets: Socket[] = []
  const engine = Object.assign(new EventEmitter(), { close() {} })
  server.bind(engine).on('connection', (socket) => {
    socket.data = sockets.push(socket)
    socket.on('disconnect', () => server.emit('left', socket.data))
  })
  for (let client = 1; client <= CLIENTS; client += 1)
    connect(engine, (text) => log.push(`${client} ${text}`))
  while (sockets.length < CLIENTS) await nextTurn()
  const random = randomFor(seed, 'test')
  const steps = stepsOf(server, sockets, random, log)
  for (let count = 0; count < STEPS; count += 1) {
    try {
      const result = steps[random.below(steps.length)]()
      if (result instanceof Promise) await result
    } catch (error) {
      log.push(`throws ${error}`)
    }
    log.push(`rooms ${sockets.map(({ rooms }) => ROOMS.filter((room) => rooms.has(room))).join(';')}`)
  }
  await server.close()
  return [...log]
}

test('one server with the adapter behaves like one without it', async (t) => {
  const sim = await simulate({ seed: 1, nodes: ['here'] })
  t.teardown(() => sim.close())
  const adapter = createAdapter(sim.node('here'))
  let packets = 0
  for (let seed = 1; seed <= 200; seed += 1) {
    const expected = await play(new Server(), seed)
    t.deepEqual(await play(new Server({ adapter }), seed), expected, `seed ${seed}`)
    packets += expected.filter((line) => line.includes('gets')).length
  }
  t.true(packets > 2000)
})

test('J13: serverSideEmitWithAck fails with NOT_SENT on a node whose invitation has expired', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha'] })
  const io = new Server({ adapter: createAdapter(sim.node('alpha')) })
  t.deepEqual(await io.serverSideEmitWithAck('hello'), [])
  Object.defineProperty(hostOf(sim.node('alpha')), 'lockedOut', { value: 'it has expired' })
  await t.throwsAsync(io.serverSideEmitWithAck('hello'), { code: 'NOT_SENT', message: /it has expired/ })
})
