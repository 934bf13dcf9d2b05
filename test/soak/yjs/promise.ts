/**
 * Documents that simulated nodes share while the network and the nodes fail, and who checks them: in the end
 * all documents are equal, and no change is lost that a majority had confirmed.
 */

import { isDeepStrictEqual } from 'node:util'
import * as Y from 'yjs'
import type { Node } from '../../../src/index.ts'
import { ZmqnetProvider } from '../../../src/integrations/yjs/provider.ts'
import type { SeedRun, Simulation } from '../../../src/sim/index.ts'

/** What makes a scenario. */
export interface Scenario {
  /** Cuts off one or two of the five nodes, from 2 s to 6 s. */
  readonly isCut?: boolean
  /** Kills two of the five nodes at different times. They begin again with empty documents. */
  readonly hasCrash?: boolean
  /** How many nodes join at 5 s, and write from then on. */
  readonly late?: number
}

/** Shares a document. Gives how to learn that a majority has its changes. */
export type Share = (node: Node, doc: Y.Doc) => () => Promise<void>

const NAMES = ['alpha', 'bravo', 'charlie', 'delta', 'echo']
const JOIN_AT = 5000
const CALM_AT = 10_000
/** A call that lost all its messages ends after 10 s. Then the nodes synchronize. */
const PEACE_MS = 12_000

export const shared: Share = (node, doc) => {
  const provider = new ZmqnetProvider(node, 'state', doc)
  return () => provider.confirmed('majority', 5000)
}

/** What one would write first: each change is sent to all. */
export const broadcasted: Share = (node, doc) => {
  node.handle('update', (update) => Y.applyUpdate(doc, update, node))
  doc.on('update', (update, origin) => {
    if (origin !== node) void node.broadcast('update', update)
  })
  return () => Promise.resolve()
}

/** Plays a scenario. Gives what broke the promise. */
export async function play(
  { simulate, random }: SeedRun,
  scenario: Scenario,
  share: Share = shared,
): Promise<readonly string[]> {
  const joiners = Array.from({ length: scenario.late ?? 0 }, (_, index) => `late-${index + 1}`)
  const docs = new Map<string, Y.Doc>()
  const confirmed = new Set<string>()
  let sim: Simulation | undefined
  let docCount = 0
  let changeCount = 0
  const begin = (node: Node): void => {
    const doc = new Y.Doc()
    // Yjs takes a random number; with this one, a run can be repeated.
    docCount += 1
    doc.clientID = docCount
    docs.get(node.name)?.destroy()
    docs.set(node.name, doc)
    const confirm = share(node, doc)
    node.every(300 + random.below(400), () => {
      if ((sim?.now ?? 0) > CALM_AT) return
      changeCount += 1
      const key = `${node.name}-${changeCount}`
      change(doc, key, changeCount)
      const confirms = confirm().then(() => confirmed.add(key))
      confirms.catch(() => {})
    })
  }
  const setup = (node: Node, name: string): void => {
    const stop = node.every(joiners.includes(name) ? JOIN_AT : 1, () => {
      stop()
      begin(node)
    })
  }
  sim = await simulate({ nodes: [...NAMES, ...joiners], setup })
  sim.setFaults({ loss: 0.1, delayMs: [1, 30] })
  planFaults(sim, random, scenario)
  await sim.run(CALM_AT)
  sim.setFaults({ loss: 0, delayMs: [1, 5] })
  await sim.run(PEACE_MS)
  const faults = judge(docs, confirmed)
  for (const doc of docs.values()) doc.destroy()
  return faults
}

function planFaults(sim: Simulation, random: SeedRun['random'], { isCut, hasCrash }: Scenario): void {
  const [first = '', second = '', third = ''] = NAMES.toSorted(() => random.below(3) - 1)
  if (isCut) {
    const away = random.below(2) === 0 ? [first] : [first, second]
    const others = sim.names.filter((name) => !away.includes(name))
    sim.after(2000, () => sim.partition(away, others))
    sim.after(6000, () => sim.heal())
  }
  if (!hasCrash) return
  for (const [name, atMs] of [[second, 3000 + random.below(3000)] as const, [third, 7000] as const]) {
    sim.after(atMs, () => sim.crash(name))
    sim.after(atMs + 1 + random.below(2000), () => sim.launch(name))
  }
}

/**
 * Every change stays in the map. Text grows and shrinks, because Yjs does not count deletions like other
 * changes.
 */
function change(doc: Y.Doc, key: string, count: number): void {
  doc.getMap('changes').set(key, count)
  const text = doc.getText('text')
  if (count % 3 === 0 && text.length > 0) text.delete(0, 1)
  else text.insert(text.length, String(count % 10))
}

function judge(docs: ReadonlyMap<string, Y.Doc>, confirmed: ReadonlySet<string>): readonly string[] {
  const [[firstName = '', first] = [], ...others] = [...docs].map(
    ([name, doc]) =>
      [name, { ...doc.getMap('changes').toJSON(), text: String(doc.getText('text')) }] as const,
  )
  const different = others.flatMap(([name, state]) =>
    isDeepStrictEqual(state, first) ? [] : [`${name} and ${firstName} have different documents`],
  )
  const lost = [...confirmed].filter((key) => first !== undefined && !(key in first))
  return [...different, ...lost.map((key) => `${key} was confirmed and is lost`)]
}
