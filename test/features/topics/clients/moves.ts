/**
 * Clients subscribe while members freeze and partitions come and go. A checker outside of the nodes reads
 * what the handlers got.
 */

import type { About, Gap } from '../../../../src/index.ts'
import type { SeedRun, Simulation } from '../../../../src/sim/index.ts'

const HANDLER_MS = 20
const NODES = ['alpha', 'bravo', 'charlie']
const PUBLISHERS = ['alpha', 'bravo']

type Entry = Pick<About, 'from' | 'topic' | 'seq'> | { readonly gap: Gap }

/** Gives the faults of one run, and how often a subscription was interrupted. */
export async function playMoves(run: SeedRun): Promise<{ faults: string[]; moves: number }> {
  const sim = await run.simulate({ nodes: NODES })
  await sim.run(2000)
  const logs: Entry[][] = []
  for (const [index, node] of NODES.entries()) {
    const client = await sim.client({ seeds: [node] })
    const log: Entry[] = []
    const onGap = (gap: Gap): void => void log.push({ gap })
    const handle = (_: unknown, about: Entry): unknown =>
      log.push(about) && index === 0 && sim.sleep(HANDLER_MS)
    await sim.settle(client.subscribe('#', handle, { onGap }))
    logs.push(log)
  }
  const last = new Map<string, number>()
  const frozen = new Set<string>()
  const publish = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 200) {
      for (const name of PUBLISHERS.filter((each) => !frozen.has(each))) {
        const node = sim.node(name)
        void node.publish('x', passed, { keep: 1000 }).then(({ seq }) => last.set(name, seq))
        // A node takes the first message of a stream without asking when it was published.
        void node.publish(`new/${Math.floor(sim.now / 1000)}`, passed, { keep: 1000 })
      }
      await sim.run(200)
    }
  }
  await publish(1000)
  for (let step = 0; step < 8; step += 1) {
    disturb(sim, run, frozen)
    await publish(200 + run.random.below(4000))
  }
  sim.heal()
  for (const name of frozen) sim.resume(name)
  frozen.clear()
  await publish(15_000)
  await sim.run(30_000)
  const moves = logs.flat().filter((entry) => 'gap' in entry && entry.gap.reason === 'interrupted').length
  const faults = logs.flatMap((log, index) =>
    faultsIn(log, last).map((text) => `client-${index + 1} ${text}`),
  )
  return { faults, moves }
}

function disturb(sim: Simulation, { random }: SeedRun, frozen: Set<string>): void {
  const node = NODES[random.below(3)] as string
  const kind = random.below(5)
  if (kind === 0) sim.heal()
  else if (kind === 1) sim.partition([node], [`client-${1 + random.below(3)}`])
  else if (kind === 2)
    sim.partition([node], [NODES.filter((each) => each !== node)[random.below(2)] as string])
  else if (frozen.size > 0) {
    for (const name of frozen) sim.resume(name)
    frozen.clear()
  } else {
    frozen.add(node)
    sim.pause(node)
  }
}

/** The numbers of a stream rise, they skip only after a gap, and the last ones on "x" arrive. */
function faultsIn(log: readonly Entry[], last: ReadonlyMap<string, number>): string[] {
  const faults: string[] = []
  const streams = new Map<string, { readonly seq: number; readonly gaps: number }>()
  let gaps = 0
  for (const entry of log) {
    if ('gap' in entry) {
      gaps += 1
      continue
    }
    const name = `${entry.topic} of ${entry.from}`
    const known = streams.get(name) ?? { seq: 0, gaps: 0 }
    const isSkip = entry.seq > known.seq + 1 && gaps === known.gaps
    if (entry.seq <= known.seq || isSkip) faults.push(`got ${entry.seq} after ${known.seq} on ${name}`)
    streams.set(name, { seq: entry.seq, gaps })
  }
  for (const [from, seq] of last)
    if (streams.get(`x of ${from}`)?.seq !== seq) faults.push(`lacks ${seq} on x of ${from}`)
  return faults
}
