/**
 * Follows a store's revisions with an etcd watch. An idle watch looks the same as one whose member is frozen
 * or partitioned. So after each second without events, a linearizable read of the head checks the watch,
 * which then moves to the connection that responded.
 */

import type { IEvent, IWatchResponse } from 'etcd3'
import type { Revision, Write } from '../../features/store/engine.ts'
import { REAL_TIME, Wakeup } from '../../node/facades/async.ts'
import type { EtcdCluster } from './cluster.ts'
import type { EtcdConnection } from './connection.ts'
import { EtcdError } from './failures.ts'
import type { EtcdMember } from './host.ts'
import type { KeyLayout } from './keys.ts'
import { type View, viewOf } from './pages.ts'
import type { StuckWatchDetector } from './stuck-watch-detector.ts'

const SILENCE_MS = 1000
/** Timeout of a check. Long enough for a leader election with etcd's default settings. */
const CHECK_MS = 4000
/** Following fails when this many consecutive watches fail without progress or an up-to-date check. */
const MAX_FAILURES = 3

type Item = readonly Revision[] | 'gone'

interface Start {
  readonly after: number
  readonly signal: AbortSignal
  readonly backlogs: StuckWatchDetector
}

export class RevisionFollower {
  readonly #stuckWatches: StuckWatchDetector
  readonly #cluster: EtcdCluster
  readonly #keys: KeyLayout
  readonly #signal: AbortSignal
  /** The revision of the last commit that was yielded. */
  #head: number
  /** The etcd revision up to which all events have been processed. */
  #cursor: number
  #failures = 0

  constructor(cluster: EtcdCluster, keys: KeyLayout, { after, signal, backlogs }: Start) {
    this.#stuckWatches = backlogs
    this.#cluster = cluster
    this.#keys = keys
    this.#signal = signal
    this.#head = after
    this.#cursor = after
  }

  async *items(): AsyncGenerator<Item> {
    try {
      while (!this.#signal.aborted) {
        const { host, head, revision } = await this.#check()
        if (!this.#canReach(head)) return yield 'gone'
        if (head === this.#head) this.#cursor = revision
        if ((yield* this.#watch(host)) === 'gone') return yield 'gone'
      }
    } catch (error) {
      if (!this.#signal.aborted) throw error instanceof EtcdError ? error.toError(false) : error
    }
  }

  /** Runs one watch. Returns "gone" if history was lost, or undefined if a new watch is needed. */
  async *#watch(host: EtcdMember): AsyncGenerator<Item, 'gone' | undefined> {
    const watch = new WatchStream(host, this.#signal)
    // Start at a revision that was already processed, because many etcd versions silently drop the deletions
    // in the start revision if it was compacted (etcd-io/etcd#18089).
    watch.start({ ...this.#keys.all, start_revision: Math.max(1, this.#cursor), fragment: true })
    let events: IEvent[] = []
    try {
      while (!this.#signal.aborted) {
        const reply = await watch.next()
        if (this.#signal.aborted) break
        if (reply === 'silence') {
          const check = await this.#check()
          if (check.host.connection !== watch.connection || !this.#canReach(check.head)) break
          if (check.head === this.#head) this.#failures = 0
          continue
        }
        if (reply instanceof EtcdError) return this.#onWatchError(watch, reply)
        if (Number(reply.compact_revision) > 0) return await this.#skipTo(Number(reply.compact_revision))
        if (reply.canceled) return this.#onWatchError(watch, host.classifyError(reply.cancel_reason))
        events = events.concat(reply.events)
        // A fragment may end in the middle of a revision.
        const partial = reply.fragment ? events.at(-1)?.kv.mod_revision : undefined
        const revisions = this.#toRevisions(events.filter(({ kv }) => kv.mod_revision !== partial))
        events = events.filter(({ kv }) => kv.mod_revision === partial)
        if (revisions === 'gone') return revisions
        if (revisions.length > 0) yield revisions
      }
      return undefined
    } finally {
      watch.close()
    }
  }

  /** False if the watch is stuck, or if the head moved back because the store was deleted or restored. */
  #canReach(head: number): boolean {
    return head > this.#head ? this.#stuckWatches.note(this.#head, performance.now()) : head === this.#head
  }

  #toRevisions(events: readonly IEvent[]): Item {
    const revisions: { revision: number; writes: Write[] }[] = []
    const delivered = this.#cursor
    for (const { type, kv } of events) {
      const revision = Number(kv.mod_revision)
      const isHead = kv.key.equals(this.#keys.head)
      if (revision <= delivered || !(isHead || this.#keys.holdsData(kv.key))) continue
      if (revision > this.#cursor) revisions.push({ revision, writes: [] })
      this.#cursor = revision
      const value = type === 'Put' ? kv.value : undefined
      if (!isHead) revisions.at(-1)?.writes.push({ key: this.#keys.decode(kv.key), value })
      else if (value === undefined) return 'gone'
      else this.#advance(revision)
    }
    return revisions
  }

  #advance(head: number): void {
    this.#stuckWatches.clear(this.#head)
    this.#head = head
    this.#failures = 0
  }

  /** Skips past a compaction. Returns "gone" if the head changed within the compacted revisions. */
  async #skipTo(compacted: number): Promise<'gone' | undefined> {
    const view = await this.#cluster.run({
      ms: CHECK_MS,
      isWrite: false,
      signal: this.#signal,
      attempt: (host, slot) =>
        host.readHead(slot, compacted).then(viewOf, (error) => {
          if (error instanceof EtcdError && error.kind === 'compacted') return undefined
          throw error
        }),
    })
    // etcd has compacted again, and the next watch will report the new revision.
    if (view === undefined) return undefined
    if (view.head > this.#head) return 'gone'
    this.#cursor = Math.max(this.#cursor, compacted)
    return undefined
  }

  #onWatchError({ host, connection }: WatchStream, error: EtcdError): 'gone' | undefined {
    // etcd sizes fragments by its request limit, so a new watch would get the same oversized reply.
    if (error.kind === 'oversize') return 'gone'
    this.#failures += 1
    if (this.#failures >= MAX_FAILURES) throw error
    host.blame(connection, error)
    return undefined
  }

  #check(): Promise<View & { host: EtcdMember }> {
    return this.#cluster.run({
      ms: CHECK_MS,
      isWrite: false,
      signal: this.#signal,
      attempt: async (host, slot) => ({ ...viewOf(await host.readHead(slot)), host }),
    })
  }
}

/** One gRPC watch stream. It is read on demand, so a slow consumer applies backpressure to etcd. */
class WatchStream {
  readonly host: EtcdMember
  readonly connection: EtcdConnection | undefined
  readonly #stream: ReturnType<EtcdMember['watch']>
  readonly #signal: AbortSignal
  readonly #changed = new Wakeup()
  #endError: EtcdError | undefined

  constructor(host: EtcdMember, signal: AbortSignal) {
    this.host = host
    this.connection = host.connection
    this.#stream = host.watch()
    this.#signal = signal
    const end = (text: string): void => {
      this.#endError ??= host.classifyError(text)
      this.#changed.wake()
    }
    this.#stream.on('readable', () => this.#changed.wake())
    this.#stream.on('error', (error: Error & { details?: string }) => end(error.details ?? error.message))
    this.#stream.on('status', ({ details }) => end(details))
    signal.addEventListener('abort', this.close)
  }

  start(request: object): void {
    this.#stream.write({ create_request: request })
  }

  async next(): Promise<IWatchResponse | EtcdError | 'silence'> {
    for (;;) {
      const reply = (this.#stream.read() as IWatchResponse | null) ?? this.#endError
      if (reply !== undefined) return reply
      if (!(await this.#changed.waitAtMost(REAL_TIME, SILENCE_MS))) return 'silence'
    }
  }

  readonly close = (): void => {
    this.#signal.removeEventListener('abort', this.close)
    this.#endError ??= new EtcdError('unsure', 'the watch has ended')
    this.#stream.cancel()
    this.#changed.wake()
  }
}
