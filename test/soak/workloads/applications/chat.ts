/**
 * A chat on three Socket.IO servers. People talk and share pictures, while one server notifies all its users
 * in one loop, one computes, and one is restarted directly after its last words. The simulator has no
 * browsers, so the servers listen themselves; their events take the same path as those for clients.
 */

import { createRequire } from 'node:module'
import { createAdapter } from '../../../../src/integrations/socket.io/adapter.ts'
import { figure, names, type Place, type Workload, type World } from '../workload.ts'

const SERVERS = names('chat', 3)
const TEAMS = names('/team', 5)
const PICTURE = 'x'.repeat(600_000)
/** The lines of each server are numbered from a multiple of this. */
const RANGE = 1_000_000
const CHECK_MS = 100
const MAX_WAIT_MS = 20_000

function program({ node, record, block }: Place) {
  // Loaded here, so that the processes of other workloads do without it.
  const { Server } = createRequire(import.meta.url)('socket.io') as typeof import('socket.io')
  const server = new Server({ adapter: createAdapter(node) })
  for (const team of TEAMS) server.of(team).on('line', (id) => record('heard', id))
  node.on('channel:lost', ({ count }) => record('loss', count))
  return {
    block,
    count: () => server.of('/').adapter.serverCount(),
    say(first: number, count: number, hasPicture: boolean) {
      for (let id = first; id < first + count; id += 1) {
        const text = hasPicture && id === first ? PICTURE : 'hello'
        server.of(TEAMS[id % TEAMS.length]).serverSideEmit('line', id, text)
      }
    },
  }
}

async function plan(world: World<ReturnType<typeof program>>) {
  const said = SERVERS.map(() => 0)
  const say = (index: number, count: number, hasPicture = false) => {
    said[index] += count
    return world.ask(SERVERS[index], 'say', index * RANGE + said[index] - count, count, hasPicture)
  }
  const waitFor = async (condition: () => Promise<boolean>) => {
    const dueAt = world.now() + MAX_WAIT_MS
    while (!(await condition()) && world.now() < dueAt) await world.sleep(CHECK_MS)
  }
  const expected = () => said.reduce((sum, count) => sum + count) * (SERVERS.length - 1)
  const hasHeardAll = async () => (await world.records('heard')).length >= expected()
  const talk = async () => {
    for (let round = 0; round < 50; round += 1) {
      await say(world.random.below(SERVERS.length), 3, round % 20 === 0)
      await world.sleep(world.random.below(40))
    }
  }

  for (const name of SERVERS) await waitFor(async () => (await world.ask(name, 'count')) === SERVERS.length)
  await Promise.all([talk(), say(0, 10_000 * world.scale), world.ask(SERVERS[1], 'block', 500)])
  await waitFor(hasHeardAll)
  await say(2, 500 * world.scale, true)
  await world.restart(SERVERS[2], 1000)
  await say(2, 10)
  await waitFor(hasHeardAll)
  await talk()
  await waitFor(hasHeardAll)

  const heard = await world.records('heard')
  const latest = new Map<string, number>()
  const disordered = heard.filter(({ by, id }) => {
    const pair = `${by} ${Math.floor(id / RANGE)}`
    const before = latest.get(pair) ?? -1
    latest.set(pair, id)
    return id <= before
  })
  return [
    figure('lines that were heard', heard.length, ['exactly', expected()]),
    figure('lines out of order, or twice', disordered.length, ['exactly', 0]),
    figure('reports of a loss', (await world.records('loss')).length, ['exactly', 0]),
  ]
}

export const chat: Workload = { name: 'chat', nodes: SERVERS, program, plan }
