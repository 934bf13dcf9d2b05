/** Impatient calls cost no healthy link that calls with default options keep (L30). */

import { IMPATIENT, PACES_MS } from './callers.ts'
import { CALLERS, Mesh } from './mesh.ts'

const RUN_MS = 40_000
/** The delay of each direction. */
const DELAYS_MS = { near: [1, 5], far: [290, 310] }

/** Blocks a process for up to 3 s, again and again. The times vary, so that they meet each heartbeat's phase. */
function blockOften(sim, name: string, random): void {
  for (let atMs = random.below(3000); atMs < RUN_MS; atMs += 6000 + random.below(1000)) {
    const forMs = 500 + random.below(2501)
    sim.after(atMs, () => sim.stall(name, forMs))
  }
}

const HINDRANCES = {
  'slow-handler': () => {},
  'blocked-worker': ({ sim }, random) => blockOften(sim, 'w1', random),
  'blocked-caller': ({ sim, host }, random) => blockOften(sim, host, random),
  'blocked-node': ({ sim }, random) => blockOften(sim, 'api', random),
}

export const CELLS = CALLERS.flatMap((caller) => Object.keys(HINDRANCES).map((fault) => ({ caller, fault })))
  .filter(({ caller, fault }) => fault !== 'blocked-node' || caller.endsWith('client'))
  .flatMap((cell) => Object.keys(DELAYS_MS).map((distance) => ({ ...cell, distance })))
  .flatMap((cell) => Object.keys(PACES_MS).map((pace) => ({ ...cell, pace })))
  .flatMap((cell) => IMPATIENT.map((patience) => ({ ...cell, patience })))

/** The handler never returns, so only the replies to heartbeats arrive on the link. */
async function countDowns(simulate, cell, random) {
  const mesh = new Mesh('named')
  await mesh.start(simulate, cell.caller, DELAYS_MS[cell.distance])
  mesh.stuck.add('w1')
  HINDRANCES[cell.fault](mesh, random)
  const { length } = await mesh.play(cell, RUN_MS)
  return { downs: [...mesh.downs], callCount: length }
}

export async function judge(simulate, cell, newRandom) {
  const control = await countDowns(simulate, { ...cell, patience: 'default' }, newRandom())
  const { downs, callCount } = await countDowns(simulate, cell, newRandom())
  const lost = downs.length > control.downs.length ? downs : []
  return {
    findings: lost.map((link) => `the healthy link from ${link} went down`),
    counts: { 'unanswered calls on healthy links': callCount },
  }
}
