/**
 * The last phase of the scenarios "overload" and "replaced". The history checkers accept correctly reported
 * failures, so these exercises check goodput and the nodes' view of their peers. Each returns its failures.
 */

import type { ZmqnetError } from '../../../src/errors.ts'
import { randomFor } from '../../../src/sim/seeds.ts'
import type { Simulation } from '../../../src/sim/simulate.ts'

const VERB = 'flood'
/** The length of the flood, in deadlines. The first two are not measured, so that the caller can adapt. */
const DEADLINES = { ignored: 2, all: 7 }

/** One caller, a node or a client, makes 2 to 12 times as many calls as its link can carry. */
export async function overload(simulation: Simulation): Promise<string[]> {
  const random = randomFor(simulation.seed, 'overload')
  const [from = '', to = ''] = simulation.names
  const deadline = 1000 * (1 + random.below(10))
  const callsPerDeadline = 5 + random.below(40)
  const factor = 2 + random.below(11)
  const body = new Uint8Array(2000 + random.below(6000))
  const isClient = random.below(2) === 0
  const caller = isClient ? await simulation.client(to) : simulation.node(from)
  const ran = new Set<number>()
  simulation.node(to).handle(VERB, ([id]: [number]) => void ran.add(id))
  await simulation.run(2000)
  simulation.setFaults({ bytesPerSecond: (1000 * callsPerDeadline * body.length) / deadline }, { to })
  const notSent: number[] = []
  let succeeded = 0
  const startedAt = simulation.now
  for (let id = 0; id < DEADLINES.all * callsPerDeadline * factor; id += 1) {
    await simulation.run(startedAt + Math.floor((id * deadline) / callsPerDeadline / factor) - simulation.now)
    const counts = id >= DEADLINES.ignored * callsPerDeadline * factor
    caller.call(VERB, [id, body], { deadline }).then(
      () => (succeeded += Number(counts)),
      (error: ZmqnetError) => error.outcome === 'not-sent' && notSent.push(id),
    )
  }
  await simulation.run(2 * deadline)
  const capacity = (DEADLINES.all - DEADLINES.ignored) * callsPerDeadline
  const load = `${isClient ? 'a client' : from} with ${factor} times the load, deadline ${deadline} ms`
  return [
    ...(2 * succeeded < capacity
      ? [`overload: ${succeeded} of ${capacity} calls succeeded for ${load}`]
      : []),
    ...notSent.filter((id) => ran.has(id)).map((id) => `overload: call ${id} was not sent, and ran`),
  ]
}

/**
 * A node with a new name takes over the port of a killed node and is later partitioned off. Peers must report
 * only the killed node as `ended`.
 */
export async function replace(simulation: Simulation): Promise<string[]> {
  const random = randomFor(simulation.seed, 'replace')
  const observers = [...simulation.names]
  const [victim = ''] = observers.splice(1 + random.below(observers.length - 1), 1)
  const failures: string[] = []
  const expect = (name: string, ended: boolean, when: string): void => {
    for (const observer of observers) {
      const view = simulation
        .node(observer)
        .peers()
        .find((peer) => peer.name === name)
      if (view?.ended !== ended)
        failures.push(`replaced: ${observer} has ended=${view?.ended} for ${name} ${when}`)
    }
  }
  simulation.crash(victim)
  // In half of the seeds, the successor starts immediately, so that no connection is refused in between.
  await simulation.run(random.below(2) * random.below(3000))
  await simulation.add('successor', victim)
  await simulation.run(6000)
  expect(victim, true, 'after its port was taken')
  simulation.partition([victim], observers)
  await simulation.run(6000)
  expect(victim, true, 'while its host is cut off')
  expect('successor', false, 'in a partition')
  simulation.heal()
  return failures
}
