/** A secure mesh of release 0.7, whose frames are not sealed, is upgraded node by node under load. */

import test from 'ava'
import { zmqnet } from '../../cli/processes.ts'
import { freePorts, HANGS_MS, local, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { RELEASE } from './release.ts'

const NAMES = ['alpha', 'bravo', 'charlie']
const PATIENT = { wait: HANGS_MS, deadline: HANGS_MS }
const CALLS_PER_STEP = 40

async function oldMesh(t, release) {
  const authority = today.library.Authority.create('versions')
  const addresses = (await freePorts(NAMES.length)).map(local)
  const invites = NAMES.map((name, index) => authority.invite(name, { address: addresses[index] }).line)
  const ran = []
  const start = async ({ library }, index, sockets) => {
    const options = { invite: invites[index], bind: addresses[index], seeds: authority.seeds, sockets }
    const node = await library.createNode(options)
    t.teardown(() => node.close({ drain: 0 }))
    node.handle('work', (body) => ran.push(body.id) && body)
    return node
  }
  const nodes = await Promise.all(NAMES.map((_, index) => start(release, index)))
  await Promise.all(nodes.map((node) => node.ready(HANGS_MS)))
  return { authority, nodes, start, ran }
}

test.serial(
  'J8: a rolling upgrade of a secure mesh, to libzmq and direct sockets, loses no call',
  RELEASE.withRelease,
  async (t, release) => {
    const { authority, nodes, start, ran } = await oldMesh(t, release)
    const { line: invite } = authority.invite('user-*')
    const answered = []
    let [nextId, isOver] = [0, false]
    const load = async ({ library }, name, sockets) => {
      const user = await library.createNode({ name, invite, sockets, bind: local(0) })
      t.teardown(() => user.close({ drain: 0 }))
      while (!isOver) {
        nextId += 1
        const body = { id: nextId, filling: Buffer.alloc(nextId % 2 === 0 ? 20_000 : 10, nextId) }
        t.deepEqual(await user.call('work', body, PATIENT), body)
        answered.push(body.id)
      }
    }
    const someCalls = (from = answered.length) =>
      until(() => answered.length >= from + CALLS_PER_STEP, 'calls are answered')
    const upgrade = async () => {
      // In the second round, each node changes its kind of socket.
      for (let step = 0; step < 2 * nodes.length; step += 1) {
        const index = step % nodes.length
        await someCalls()
        await nodes[index].close({ drain: HANGS_MS })
        nodes[index] = await start(today, index, step % 2 === 0 ? 'direct' : 'libzmq')
        await nodes[index].ready(HANGS_MS)
      }
      await someCalls()
    }
    const ended = upgrade().finally(() => {
      isOver = true
    })
    await Promise.all([
      ended,
      load(release, 'user-old'),
      load(today, 'user-new'),
      load(today, 'user-direct', 'direct'),
    ])
    t.deepEqual(ran.toSorted(), answered.toSorted())
  },
)

test.serial(
  'doctor notes the members before 0.8 of a secure mesh',
  RELEASE.withRelease,
  async (t, release) => {
    const { authority, nodes, start } = await oldMesh(t, release)
    await nodes[0].close()
    await (await start(today, 0)).ready(HANGS_MS)
    const { line } = authority.invite('ops', { client: true })
    const { out } = await zmqnet(t, ['doctor', '--json', '--invite', line, '--seed', authority.seeds[0]])
    const notes = JSON.parse(out).notes.map(({ cause, subject }) => `${cause} ${subject}`)
    t.deepEqual(notes.toSorted(), ['unsealed bravo', 'unsealed charlie'])
  },
)
