/**
 * One seed of retained values (T27). Nodes and a client write and clear them, while one node after the other
 * crashes, closes or freezes. Each node must then read the last write.
 */

const NODES = ['a', 'b', 'c', 'd']
const TOPICS = ['door', 'lamp', 'alarm']
const ROUNDS = 5
/** A value has its second holder within this time. */
const COPY_MS = 1000
/** The time in which the members notice a fault, and find new holders. */
const HEAL_MS = 5000

export async function playRetained({ random, simulate }): Promise<{ findings: string[]; reads: number }> {
  const pick = (items) => items[random.below(items.length)]
  const sim = await simulate({ nodes: NODES, network: { delayMs: [1, 1 + random.below(20)] } })
  const keeper = pick([undefined, undefined, ...NODES])
  const expected = new Map()
  const findings = []
  let [lastValue, reads] = [0, 0]
  const write = async (party, options) => {
    const [topic, value] = [pick(TOPICS), random.below(4) === 0 ? undefined : ++lastValue]
    const { ok } = await sim.settle(party.publish(topic, value, { retain: true, ...options }))
    if (!ok) findings.push(`the write of ${topic} at ${sim.now} is not ok`)
    expected.set(topic, value)
  }
  const check = async (name, when) => {
    for (const [topic, value] of expected) {
      const found = await sim.settle(sim.node(name).retained(topic))
      reads += 1
      if (found !== value) findings.push(`${name} reads ${found} and not ${value} on ${topic} ${when}`)
    }
  }
  if (keeper !== undefined) sim.node(keeper).keepFor('#')
  await sim.run(3000)
  for (let round = 1; round <= ROUNDS; round += 1) {
    const writer = pick(NODES)
    const party = random.below(4) === 0 ? await sim.client(writer) : sim.node(writer)
    const confirms = random.below(2) === 0
    for (let count = pick([0, 1, 3, 6]); count > 0; count -= 1)
      await write(party, confirms ? { until: 'all' } : {})
    if (party !== sim.node(writer)) await sim.settle(party.close())
    if (!confirms) await sim.run(COPY_MS)
    const [victim, fault] = [pick([writer, pick(NODES)]), pick(['crash', 'crash', 'stop', 'pause'])]
    const others = NODES.filter((name) => name !== victim)
    await sim[fault](victim)
    await sim.run(HEAL_MS)
    await check(pick(others), `after the ${fault} of ${victim} in round ${round}`)
    if (random.below(2) === 0) await write(sim.node(pick(others)), {})
    await sim.run(COPY_MS)
    await (fault === 'pause' ? sim.resume(victim) : sim.restart(victim))
    if (victim === keeper && fault !== 'pause') sim.node(keeper).keepFor('#')
    await sim.run(HEAL_MS)
    await check(pick(NODES), `after the return of ${victim} in round ${round}`)
  }
  return { findings, reads }
}
