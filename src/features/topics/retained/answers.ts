/**
 * What this node tells other members about the retained values that it holds.
 */

import { bodyAs, type Host, Refusal } from '../../../node/host.ts'
import type { Disk } from './disk.ts'
import { type Entry, hashOf } from './entry.ts'
import type { Holders } from './holders.ts'
import type { Holding } from './holding.ts'
import {
  ASK,
  Ask,
  COMPARE,
  Compare,
  Compared,
  DIFFERENCES,
  Differences,
  Different,
  fitsPage,
  type Packed,
  PUSH,
  Push,
  Pushed,
  packed,
  roomAt,
  Told,
  unpacked,
  wireBytes,
} from './messages.ts'
import { matcher, sumOf } from './table.ts'

export interface Answering {
  readonly host: Host
  readonly holding: Holding
  readonly holders: Holders
  readonly disk: Disk
  /** Whether this node is about to write a topic. */
  isWriting(topic: string): boolean
}

export function answerHolders(parts: Answering): void {
  const { host, holders, disk } = parts
  // An answer without the values on disk would let a slow clock lose its write.
  const whenLoaded = (answer: () => unknown): unknown => disk.loading?.then(answer) ?? answer()
  host.handleReserved(ASK, (body, { from }) => {
    const ask = bodyAs(Ask, body)
    if (ask.isWriting) holders.noteWriter(from)
    return whenLoaded(() => Told.encode(tell(parts, ask, new Page(roomAt(host, from)))))
  })
  host.handleReserved(COMPARE, (body) =>
    whenLoaded(() => Compared.encode(compare(parts, bodyAs(Compare, body)))),
  )
  host.handleReserved(DIFFERENCES, (body, { from }) =>
    Different.encode(differences(parts, bodyAs(Differences, body), new Page(roomAt(host, from)))),
  )
  host.handleReserved(PUSH, async (body) => Pushed.encode(await take(parts, bodyAs(Push, body))))
}

/** Collects entries for one reply. */
class Page {
  readonly entries: Packed[] = []
  readonly #roomBytes: number
  #bytes = 0

  constructor(roomBytes: number) {
    this.#roomBytes = roomBytes
  }

  /** Returns false when it must wait for the next page. One that fits no page is left out. */
  add(entry: Entry, now: number): boolean {
    const sizeBytes = wireBytes(entry)
    if (sizeBytes > this.#roomBytes) return true
    if (!fitsPage(this.#bytes, entry)) return false
    this.entries.push(packed(entry, now))
    this.#bytes += sizeBytes
    return true
  }
}

function tell({ host, holding, isWriting }: Answering, ask: Ask, page: Page): Told {
  const owned: string[] = []
  let answered = 0
  for (const { topic, hash } of ask.topics) {
    const entry = holding.table.get(topic)
    if (entry !== undefined && hashOf(entry) !== hash && !page.add(entry, host.now)) break
    answered += 1
    if (!ask.isWriting) continue
    if (entry !== undefined) entry.isContested = true
    if (entry?.isOwn === true || isWriting(topic)) owned.push(topic)
  }
  return { answered, entries: page.entries, owned }
}

function compare({ holding }: Answering, { filters, known }: Compare): Compared {
  const sums = holding.table.sums(filters)
  const sum = sumOf(sums.values())
  return {
    sum,
    buckets: known.includes(sum) ? [] : Array.from(sums, ([bucket, each]) => ({ bucket, sum: each })),
  }
}

function differences({ host, holding }: Answering, { filters, buckets }: Differences, page: Page): Different {
  const isWanted = matcher(filters)
  for (const [answered, { bucket, hashes }] of buckets.entries()) {
    const known = new Set(hashes)
    for (const entry of holding.table.inBucket(bucket)) {
      if (known.has(hashOf(entry)) || !isWanted(entry.topic)) continue
      if (!page.add(entry, host.now)) return { answered, entries: page.entries }
    }
  }
  return { answered: buckets.length, entries: page.entries }
}

async function take({ host, holding, disk }: Answering, { entries, isHandover }: Push): Promise<Pushed> {
  if (disk.isClosed || (isHandover && host.isClosing)) throw new Refusal('overloaded', 'The node is closing')
  const way = isHandover ? 'handover' : 'holder'
  const topics = entries.map(({ topic }) => topic)
  const refused = entries
    .filter((each) => !holding.learn(unpacked(each, host.now), way))
    .map(({ topic }) => topic)
  const forDisk = topics.filter((topic) => disk.covers(topic))
  const isSaved = forDisk.length === 0 || (await disk.saved())
  return { unsaved: isSaved ? refused : [...refused, ...forDisk] }
}
