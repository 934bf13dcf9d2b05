/**
 * One seed of an awaited burst that is larger than all buffers (T26). A group with a live worker gets all of
 * it: beside a faster reader, through a client, behind one slow message, and as the last stage of a chain.
 */

const TOTAL_BYTES = 56_000_000

export async function playBacklog({ random, simulate }): Promise<{ findings: string[]; waits: number }> {
  const pick = (items) => items[random.below(items.length)]
  const sim = await simulate({ nodes: ['source', 'stage', 'last', 'spare'], network: { delayMs: [1, 4] } })
  const data = Buffer.alloc(pick([400_000, 1_000_000, 2_000_000]))
  const count = Math.ceil(TOTAL_BYTES / data.length)
  const [slowMs, slowIndex] = [pick([6000, 20_000, 45_000]), random.below(4)]
  const beside = pick(['nobody', 'reader', 'group', 'chain'])
  const [done, findings] = [[], []]
  const onGap = ({ reason, first, last }) => findings.push(`the gap ${reason} has ${first} to ${last}`)
  const handle = ({ index }) => sim.sleep(index === slowIndex ? slowMs : 5).then(() => done.push(index))
  await sim.run(1500)
  const worker = random.below(4) === 0 ? await sim.client('last') : sim.node('last')
  const topic = beside === 'chain' ? 'parsed' : 'files'
  await sim.settle(worker.subscribe(topic, handle, { group: 'slow', onGap }))
  const stage = sim.node(pick(['stage', 'source']))
  const pass = (file) => stage.publish('parsed', file)
  if (beside === 'reader') await sim.settle(stage.subscribe('#', () => {}, { onGap() {} }))
  else if (beside !== 'nobody')
    await sim.settle(stage.subscribe('files', beside === 'chain' ? pass : () => {}, { group: 'fast', onGap }))
  const publisher = random.below(3) === 0 ? await sim.client('source') : sim.node('source')
  await sim.run(1500)
  const publish = async () => {
    for (let index = 0; index < count; index += 1) await publisher.publish('files', { index, data })
  }
  publish().catch(({ message }) => findings.push(message))
  const endsAt = sim.now + slowMs + 120_000
  while (done.length < count && findings.length === 0 && sim.now < endsAt) await sim.run(1000)
  if (done.length !== count || done.some((index, at) => index !== at))
    findings.push(`the group beside ${beside} handled ${done.length} of ${count} messages, or not in order`)
  return { findings, waits: Number(sim.trace.some((line) => line.includes('publish() waits for'))) }
}
