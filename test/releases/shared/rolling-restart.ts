/** Restarts the members of a mesh one by one under calls, each time with a given release and socket kind. */

import { freePorts, HANGS_MS, local, until } from '../../support/mesh.ts'
import { type NodeOptions, today, type Version } from '../../support/release.ts'

export const NAMES = ['alpha', 'bravo', 'charlie']
const PATIENT = { wait: HANGS_MS, deadline: HANGS_MS }
/** Each caller gets this many answers between two restarts, so that none can sit a step out. */
const CALLS_PER_STEP = 14

/** What a process runs. Without `sockets`, it has the default of its release. */
export interface Build {
  readonly version: Version
  readonly sockets?: NodeOptions['sockets']
}

export interface Caller extends Build {
  readonly role: 'node' | 'client'
}

/** Starts the members NAMES. `ran` gets the id of each call that one of them handles. */
export async function startMesh(t, first: Build, { isSecure = true } = {}) {
  const authority = isSecure ? today.library.Authority.create('versions') : undefined
  const addresses = (await freePorts(NAMES.length)).map(local)
  const invites = NAMES.map((name, index) => authority?.invite(name, { address: addresses[index] }).line)
  const seeds = authority?.seeds ?? addresses
  const ran = []
  const start = async (index: number, { version, sockets }: Build) => {
    const options = { name: NAMES[index], invite: invites[index], bind: addresses[index], seeds, sockets }
    const node = await version.library.createNode(options)
    t.teardown(() => node.close({ drain: 0 }))
    node.handle('work', (body) => ran.push(body.id) && body)
    return node
  }
  const nodes = await Promise.all(NAMES.map((_, index) => start(index, first)))
  await Promise.all(nodes.map((node) => node.ready(HANGS_MS)))
  return { authority, seeds, nodes, start, ran }
}

async function startCaller(t, { authority, seeds }, name: string, { version, sockets, role }: Caller) {
  const rights = role === 'client' ? { client: true, allow: ['work'] } : {}
  const options = { invite: authority?.invite(name, rights).line, seeds, sockets }
  const caller = await (role === 'client'
    ? version.library.connect({ ...options, timeout: HANGS_MS })
    : version.library.createNode({ ...options, name, bind: local(0) }))
  t.teardown(() => caller.close({ drain: 0 }))
  return caller
}

/** Each step restarts the next member. Asserts that each call is answered, and has run exactly once. */
export async function restartUnderCalls(t, mesh, steps: readonly Build[], callers: readonly Caller[]) {
  const { nodes, start, ran } = mesh
  const answered = callers.map(() => [])
  let [nextId, isOver] = [0, false]
  const load = async (caller: Caller, index: number) => {
    const user = await startCaller(t, mesh, `user-${index}`, caller)
    while (!isOver) {
      nextId += 1
      const body = { id: nextId, filling: Buffer.alloc(nextId % 2 === 0 ? 20_000 : 10, nextId) }
      t.deepEqual(await user.call('work', body, PATIENT), body)
      answered[index].push(body.id)
    }
  }
  const someCalls = () => {
    const goals = answered.map(({ length }) => length + CALLS_PER_STEP)
    return until(() => answered.every(({ length }, index) => length >= goals[index]), 'calls are answered')
  }
  const restart = async () => {
    for (const [step, build] of steps.entries()) {
      const index = step % nodes.length
      await someCalls()
      await nodes[index].close({ drain: HANGS_MS })
      nodes[index] = await start(index, build)
      await nodes[index].ready(HANGS_MS)
    }
    await someCalls()
  }
  const ended = restart().finally(() => {
    isOver = true
  })
  await Promise.all([ended, ...callers.map(load)])
  t.deepEqual(ran.toSorted(), answered.flat().toSorted())
}
