/** The proof with real processes, on one of the engines. */

import type { Random } from '../../../src/base/random.ts'
import { randomFor } from '../../../src/sim/seeds.ts'
import { openEngine } from '../engines.ts'
import { EtcdBacking } from './etcd-backing.ts'
import { type FaultKind, faultsOfParties, SERVERS } from './faults.ts'
import { PostgresBacking } from './postgres-backing.ts'
import { type Backing, ProcessStage } from './processes.ts'
import { type Plan, prove } from './prove.ts'
import type { Verdict } from './verdict.ts'

/** The histories stay in the folder, one file for each life of a process. */
export async function proveReal(engine: string, plan: Plan, folder: string): Promise<Verdict> {
  const { place, cluster } = await openEngine(engine, folder)
  const served = cluster && (await (engine === 'etcd' ? EtcdBacking : PostgresBacking).before(cluster))
  const embedded: Backing = { placeOf: () => place, restart: async () => undefined }
  const stage = new ProcessStage(plan, folder, served ?? embedded)
  try {
    await stage.start()
    const faults = faultsOfParties(stage, randomFor(plan.seed, 'victims'), served?.cutFrom.bind(served))
    return await prove(
      stage,
      [faults, served?.faults ?? faultsOfLmdb(stage, randomFor(plan.seed, 'engines'))],
      plan,
    )
  } finally {
    await stage.close()
    await served?.close()
  }
}

/** LMDB runs in a child of its node, so a fault of the node never strikes it within a commit. These do. */
function faultsOfLmdb(stage: ProcessStage, random: Random): FaultKind[] {
  const kind = (name: string, signal: 'SIGKILL' | 'SIGSTOP'): FaultKind => ({
    name,
    async strike() {
      // The store has the time to work between two faults.
      await stage.pause(500 + random.below(1000))
      const victim = SERVERS[random.below(SERVERS.length)] as string
      return { victim, silences: false, undo: stage.signalEngine(victim, signal) }
    },
  })
  return [kind('process of LMDB killed', 'SIGKILL'), kind('process of LMDB frozen', 'SIGSTOP')]
}
