/**
 * Scenes in which the mesh depends on the former member when it becomes void. It is an unmodified node, and
 * the mesh is under the workload of workload.ts.
 */

import type { SimOptions } from '../../../src/sim/index.ts'
import { SIM_EPOCH_MS } from '../../../src/sim/time/clock.ts'
import { EXPIRY_CHECK_MS } from './checker.ts'
import { intercept } from './intercept.ts'
import { FORMER, FOUNDERS, NEWCOMER } from './invitations.ts'
import type { Scene } from './scenes.ts'
import { AFTERMATH_MS, type Stage } from './stage.ts'

const TIMES_MS = {
  /** By then, the nodes that start first have taken their roles. */
  lateStart: 6000,
  workload: 8000,
  void: 11_000,
}
/** A member has this long to stand down once all others know that it is void. */
const STAND_DOWN_MS = 1000
/** Longer than an operation waits for a store. */
const STORE_OUTAGE_MS = 12_000

interface Role {
  /** The members that start late, so that the former member gets the role. */
  readonly late?: readonly string[]
  /** The members that serve the one store. */
  readonly servers: readonly string[]
  readonly jobs: SimOptions['jobs']
  /** The first seed of the clients that work. */
  readonly clientsAt?: string
  readonly expires?: boolean
  /** Whether the former member has the role, just before it becomes void. */
  holds(stage: Stage, seen: { readonly commits: number; readonly nodes: readonly string[] }): unknown
}

const RUNNER: Role = {
  late: FOUNDERS,
  servers: [FORMER, ...FOUNDERS],
  jobs: true,
  holds: async ({ sim }) => (await sim.settle(sim.node('alpha').jobs.status())).runner === FORMER,
}
const WORKER = { servers: ['alpha', 'bravo'], jobs: FOUNDERS }
const SERVER = { jobs: ['alpha', 'bravo'], holds: (_, { commits }) => commits > 0 }

export const ROLES: Readonly<Record<string, Scene>> = {
  'revoked runner': (stage) => playRole(stage, RUNNER),
  'expired runner': (stage) => playRole(stage, { ...RUNNER, expires: true }),
  'revoked seed': (stage) => {
    stage.variant = { stalls: false, isOnlySeed: true }
    stage.invitations.areOld = true
    const holds = ({ sim }) =>
      FOUNDERS.every((name) => sim.node(name).status().seeds[0].answeredBy === FORMER)
    return playRole(stage, { ...WORKER, holds })
  },
  'revoked node of clients': (stage) =>
    playRole(stage, { ...WORKER, clientsAt: FORMER, holds: (_, { nodes }) => nodes.includes(FORMER) }),
  'revoked server of a shared store': (stage) =>
    playRole(stage, { ...SERVER, late: ['charlie'], servers: [FORMER, 'charlie'] }),
  // The newcomer gets the data, as when the operator moves an embedded store.
  'revoked only server of the store': async (stage) => {
    await playRole(stage, { ...SERVER, servers: [FORMER, NEWCOMER] })
    const { sim, checker, workload } = stage
    await sim.run(STORE_OUTAGE_MS)
    workload.storeBackAt = sim.now + AFTERMATH_MS
    if (!workload.hasRefusedJob) checker.find('work', 'no job was refused while the mesh had no store')
  },
}

async function playRole(stage: Stage, role: Role): Promise<void> {
  const { invitations, checker } = stage
  const workload = stage.addWorkload()
  const seen = { commits: 0, nodes: [] }
  invitations.inviteFormer(invitations.authority, role.expires ? { until: SIM_EPOCH_MS + TIMES_MS.void } : {})
  if (role.expires) checker.voidAt = TIMES_MS.void + EXPIRY_CHECK_MS
  await startMembers(stage, role, () => Object.assign(seen, { commits: seen.commits + 1 }))
  const { sim } = stage
  const operator = await stage.addClient(['alpha'])
  const client = await stage.addClient([role.clientsAt ?? 'bravo'])
  await sim.run(TIMES_MS.workload - sim.now)
  await stage.startWorkload()
  await sim.run(TIMES_MS.void - 100 - sim.now)
  if (!(await role.holds(stage, { ...seen, nodes: [client.node] })))
    checker.find('error', 'the former member lacks the role that the scene is about')
  await sim.run(TIMES_MS.void - sim.now)
  if (role.expires) await sim.runUntil(() => checker.knows('alpha'))
  else await stage.revoke(operator)
  await stage.notifyClients()
  workload.transition = { from: TIMES_MS.void, to: sim.now }
  await sim.run(STAND_DOWN_MS)
  if (sim.node(FORMER).status().problem === '') checker.find('kept', 'the former member is still ready')
}

async function startMembers(stage: Stage, { late = [], servers, jobs }: Role, onCommit: () => void) {
  // Without a peers file, nobody misses a member that has not started yet.
  if (late.length > 0) stage.variant = { stalls: false }
  const wrapStore = (source, name) => {
    if (name !== FORMER) return servers.includes(name) ? source : undefined
    return intercept(source, { connect: (...args) => countCommits(source.connect(...args), onCommit) })
  }
  const nodes = [...FOUNDERS, FORMER].filter((name) => !late.includes(name))
  const store = servers.includes(FORMER) || servers
  await stage.start({ nodes, store, wrapStore, jobs })
  await stage.sim.run(TIMES_MS.lateStart)
  for (const name of late) await stage.addNode(name)
}

function countCommits(engine, onCommit: () => void) {
  const commit = (...args) => {
    onCommit()
    return engine.commit(...args)
  }
  return intercept(engine, { commit })
}
