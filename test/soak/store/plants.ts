/**
 * Engines that break one promise each, wrapped around one that keeps them all. The nodes above them are the
 * real ones, and the history is what their callers really saw. So they show that the proof can fail.
 */

import { ZmqnetError } from '../../../src/errors.ts'
import type {
  Engine,
  EngineSource,
  Page,
  Revision,
  Transaction,
  Write,
} from '../../../src/features/store/engine.ts'
import {
  EXPIRIES,
  Expiry,
  META,
  Meta,
  recordOf,
  VALUES,
  writeOf,
} from '../../../src/features/store/server/records.ts'
import { COUNTERS, type Finding } from './history.ts'

type Pause = (ms: number) => Promise<void>
type Change = (engine: Engine, pause: Pause) => Partial<Engine>

const COUNTER_COMMIT_MS = 10

export const PLANTS = {
  'lost-write': { finds: 'lost', change: loseWrites },
  'stale-read': { finds: 'stale', change: cacheReads },
  'no-fence': { finds: 'fence', change: (engine, pause) => commitLate(engine, pause, withoutFence) },
  'falling-token': { finds: 'token', change: lowerOffsets },
  'missing-change': { finds: 'watch', change: (engine) => editChanges(engine, () => []) },
  'torn-change': { finds: 'watch', change: (engine) => editChanges(engine, (writes) => writes.slice(1)) },
  'false-refusal': { finds: 'denied', change: denyWrites },
  'repeated-update': { finds: 'twice', change: feignConflicts },
  'early-expiry': { finds: 'early', change: expireEarly },
  'ignored-ttl': { finds: 'late', change: dropLifetimes },
  'no-sweep': { finds: 'stays', change: refuseSweeps },
  'lost-increment': { finds: 'order', change: (engine) => editCounting(engine, 'increment', lost()) },
  'repeated-increment': {
    finds: 'twice',
    change: (engine) => editCounting(engine, 'increment', repeated(engine)),
  },
  'sliding-window': {
    finds: 'lifetime',
    change: (engine) => editCounting(engine, 'increment', withLaterEnd),
  },
  'permanent-touch': {
    finds: 'lifetime',
    change: (engine) => editCounting(engine, 'touch', withoutLifetime),
  },
  'blind-touch': { finds: 'order', change: (engine, pause) => editCounting(engine, 'touch', blind(pause)) },
} as const satisfies Record<string, { finds: Finding['kind']; change: Change }>

export type PlantName = keyof typeof PLANTS

/** Breaks no promise: a commit of unknown outcome may come late. It differs from "no-fence" in the fence. */
export const LATE_COMMITS: Change = (engine, pause) => commitLate(engine, pause, (transaction) => transaction)

/** Breaks no promise either. A simulated commit takes no time, so without this no increment would wait. */
export const SLOW_COUNTERS: Change = (engine, pause) => ({
  async commit(transaction, ms) {
    if (writesTo(transaction, VALUES + COUNTERS)) await pause(COUNTER_COMMIT_MS)
    return await engine.commit(transaction, ms)
  },
})

export function changed(source: EngineSource, change: Change, pause: Pause): EngineSource {
  const connect = (network: string): Engine => {
    const engine = source.connect(network)
    return {
      read: (range, ms) => engine.read(range, ms),
      commit: (transaction, ms) => engine.commit(transaction, ms),
      follow: (after, signal) => engine.follow(after, signal),
      close: () => engine.close(),
      ...change(engine, pause),
    }
  }
  return { kind: source.kind, location: source.location, connect }
}

/** Gives true at each nth call. */
function every(nth: number): () => boolean {
  let count = 0
  return () => {
    count += 1
    return count % nth === 0
  }
}

function writesTo({ writes }: Pick<Transaction, 'writes'>, prefix: string): boolean {
  return writes.some(({ key, value }) => key.startsWith(prefix) && value !== undefined)
}

function loseWrites(engine: Engine): Partial<Engine> {
  const isDue = every(10)
  return {
    commit(transaction, ms) {
      const isLost = writesTo(transaction, 'k/once/') && isDue()
      return engine.commit(isLost ? { ...transaction, writes: [{ key: 'k/nothing' }] } : transaction, ms)
    },
  }
}

function cacheReads(engine: Engine): Partial<Engine> {
  const isDue = every(5)
  const cache = new Map<string, Page>()
  return {
    async read(range, ms) {
      const cached = range.from.startsWith('k/hot/') && range.prefix === undefined && cache.get(range.from)
      const page = await engine.read(range, ms)
      // With its old revision, the member would take it for a restore.
      if (cached && isDue()) return { ...cached, revision: page.revision }
      cache.set(range.from, page)
      return page
    },
  }
}

function commitLate(engine: Engine, pause: Pause, edit: (late: Transaction) => Transaction): Partial<Engine> {
  const isDue = every(15)
  return {
    async commit(transaction, ms) {
      if (!isDue()) return await engine.commit(transaction, ms)
      pause(300)
        .then(() => engine.commit(edit(transaction), ms))
        .catch(() => undefined)
      throw new ZmqnetError({ code: 'STORE_UNAVAILABLE', outcome: 'unknown', message: 'the engine is slow' })
    },
  }
}

function withoutFence(transaction: Transaction): Transaction {
  if (!writesTo(transaction, 'k/')) return transaction
  return { ...transaction, conditions: transaction.conditions.filter(({ key }) => key.startsWith('k/')) }
}

/** A token is a revision plus the stored offset. Here each reading of the offset gives a lower one. */
function lowerOffsets(engine: Engine): Partial<Engine> {
  let offset = 2 ** 40
  return {
    async read(range, ms) {
      const page = await engine.read(range, ms)
      if (range.from !== META) return page
      offset -= 2 ** 20
      const entries = page.entries.map((entry) => {
        const meta = recordOf(META, Meta, entry.value) as Meta
        return { ...entry, value: writeOf(META, Meta, { ...meta, offset }).value as Uint8Array }
      })
      return { ...page, entries }
    },
  }
}

/** Edits some of the revisions that write several values. */
function editChanges(
  engine: Engine,
  edit: (writes: Revision['writes']) => Revision['writes'],
): Partial<Engine> {
  const isDue = every(5)
  const edited = ({ revision, writes }: Revision): Revision => {
    const isHit = writes.length > 1 && writesTo({ writes }, 'k/') && isDue()
    return { revision, writes: isHit ? edit(writes) : writes }
  }
  return {
    async *follow(after, signal) {
      for await (const item of engine.follow(after, signal)) yield item === 'gone' ? item : item.map(edited)
    },
  }
}

function denyWrites(engine: Engine): Partial<Engine> {
  const isDue = every(10)
  return {
    async commit(transaction, ms) {
      const committed = await engine.commit(transaction, ms)
      if (!(writesTo(transaction, 'k/once/') && isDue())) return committed
      throw new ZmqnetError({ code: 'STORE_FAILED', outcome: 'rejected', message: 'the disk is full' })
    },
  }
}

function expireEarly(engine: Engine, pause: Pause): Partial<Engine> {
  return {
    commit(transaction, ms) {
      const writes = transaction.writes
        .filter(({ key, value }) => key.startsWith('x/') && value !== undefined)
        .flatMap(({ key }) => [{ key }, { key: `k/${key.slice(2)}` }])
      if (writes.length > 0)
        pause(500)
          .then(() => engine.commit({ conditions: [], writes }, ms))
          .catch(() => undefined)
      return engine.commit(transaction, ms)
    },
  }
}

function dropLifetimes(engine: Engine): Partial<Engine> {
  return {
    commit(transaction, ms) {
      const writes = transaction.writes.filter(({ key }) => !key.startsWith('x/'))
      return engine.commit({ ...transaction, writes }, ms)
    },
  }
}

/** Reads still leave overdue keys out, so only a watch shows that they are there. */
function refuseSweeps(engine: Engine): Partial<Engine> {
  return {
    async commit(transaction, ms) {
      const isSweep =
        !writesTo(transaction, '') && transaction.writes.some(({ key }) => key.startsWith('x/brief/'))
      if (!isSweep) return await engine.commit(transaction, ms)
      return await engine.commit({ ...transaction, writes: [{ key: 'k/nothing' }] }, ms)
    },
  }
}

/** This is what a client of etcd does that repeats a commit whose answer it has lost. */
function feignConflicts(engine: Engine): Partial<Engine> {
  const isDue = every(5)
  return {
    async commit(transaction, ms) {
      const isUpdate = transaction.writes.length === 1 && transaction.conditions[0]?.key.startsWith('k/hot/')
      if (isUpdate && isDue()) await engine.commit(transaction, ms)
      return await engine.commit(transaction, ms)
    },
  }
}

type Edit = (transaction: Transaction, ms: number) => Transaction | Promise<Transaction>

/** Edits conditional commits of counters. One with a touch begins a lifetime for a key that exists. */
function editCounting(engine: Engine, action: 'increment' | 'touch', edit: Edit): Partial<Engine> {
  return {
    async commit(transaction, ms) {
      const { key, value } = transaction.writes.find(({ key }) => key.startsWith(VALUES + COUNTERS)) ?? {}
      if (!key || !value || transaction.conditions.length === 0) return await engine.commit(transaction, ms)
      const exists = transaction.conditions.some((each) => each.key === key && each.revision > 0)
      const records = transaction.writes.flatMap((each) => expiryOf(each) ?? [])
      const isTouch = exists && records.some(({ from }) => from === undefined)
      const isHit = isTouch === (action === 'touch')
      return await engine.commit(isHit ? await edit(transaction, ms) : transaction, ms)
    },
  }
}

function expiryOf({ key, value }: Write): Expiry | undefined {
  return value && key.startsWith(EXPIRIES) ? recordOf(key, Expiry, value) : undefined
}

function withoutLifetime(transaction: Transaction): Transaction {
  return { ...transaction, writes: transaction.writes.filter(({ key }) => !key.startsWith(EXPIRIES)) }
}

function lost(): Edit {
  const isDue = every(3)
  return (transaction) => (isDue() ? { ...transaction, writes: [{ key: 'k/nothing' }] } : transaction)
}

/** The member is told of a conflict with its own commit, and so adds again. */
function repeated(engine: Engine): Edit {
  const isDue = every(3)
  return (transaction, ms) => (isDue() ? engine.commit(transaction, ms).then(() => transaction) : transaction)
}

/** A lifetime that was to be kept gets a second `ttl`. */
function withLaterEnd(transaction: Transaction): Transaction {
  const writes = transaction.writes.map((write) => {
    const kept = expiryOf(write)
    if (kept?.from === undefined) return write
    return writeOf(write.key, Expiry, { ttl: kept.ttl, expiresAt: kept.expiresAt + kept.ttl })
  })
  return { ...transaction, writes }
}

/** This is a `get` and a slow `put`, which overwrites what others have done in between. */
function blind(pause: Pause): Edit {
  return (transaction) => pause(150).then(() => ({ ...transaction, conditions: [] }))
}
