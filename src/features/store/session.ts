/**
 * A store that a serving member has opened. It carries out requests with the engine, and follows the engine's
 * changes for watches and locks. When it can no longer follow, it ends, and the server opens a new one.
 */

import type { ZmqnetError } from '../../errors.ts'
import type { Engine } from './engine.ts'
import { asFailure, refused, unavailable } from './failures.ts'
import { Feed } from './feed.ts'
import { LockLines } from './lock-lines.ts'
import { LockTable } from './lock-table.ts'
import type { Fence, Kind, Reply, Request } from './messages.ts'
import { type Identity, raiseTokens, readIdentity } from './meta.ts'
import { OWNERS, ownerOf, RENEWAL, RENEWALS, VALUES } from './records.ts'
import { type StallClock, Stalls } from './stalls.ts'
import { UpdateTurns } from './update-turns.ts'
import { byKey, shown } from './values.ts'

/** The locks that `status` names. */
const SHOWN_LOCKS = 100
/** The pause before the engine is followed again after an error. */
const AGAIN_MS = 200

/** The limits of one request. */
export interface Try {
  readonly ms: number
  readonly signal?: AbortSignal | undefined
}

type Handlers = { readonly [K in Kind]: (request: Request<K>, limits: Try) => Promise<Reply<K>> }

export class Session {
  readonly engine: Engine
  readonly table: LockTable
  readonly stalls: Stalls
  identity: Identity
  hasEnded = false
  readonly #clock: StallClock
  readonly #feed: Feed
  readonly #lines: LockLines
  readonly #turns: UpdateTurns
  #following = new AbortController()
  /** Why the changes do not come. */
  #deafness: ZmqnetError | undefined

  constructor(clock: StallClock, engine: Engine, identity: Identity) {
    this.#clock = clock
    this.engine = engine
    this.identity = identity
    this.stalls = new Stalls(clock)
    this.#feed = new Feed(clock, engine, identity.head)
    this.#lines = new LockLines(clock, this)
    this.#turns = new UpdateTurns(clock)
    this.table = new LockTable(clock, engine, {
      revision: identity.head,
      onChange: (name) => this.#lines.advance(name),
    })
  }

  /** The latest revision that it has followed. */
  get revision(): number {
    return this.#feed.revision
  }

  async start(ms: number): Promise<void> {
    await this.table.load(ms)
    void this.#follow()
  }

  end(): void {
    this.hasEnded = true
    this.#following.abort()
    this.table.end()
    this.dismiss()
  }

  /** Answers the requests that wait, so that they can go to another member. */
  dismiss(): void {
    this.#feed.end()
    this.#lines.end()
  }

  /** Reads whether the store answers and is still the same. */
  async check(ms: number): Promise<void> {
    const { revision } = this
    const { id, head } = this.identity
    const identity = await readIdentity(this.engine, ms)
    if (identity?.id !== id || identity.head < Math.max(revision, head)) {
      this.end()
      throw unavailable('the store was replaced')
    }
    if (identity.head >= this.identity.head) this.identity = identity
  }

  /** Like `check`, and notices changes that do not come although the store has them. */
  async probe(ms: number): Promise<void> {
    const { revision } = this
    this.stalls.look()
    const isBehind = revision < this.identity.head
    await this.check(ms)
    if (!isBehind || this.revision > revision) return
    this.#following.abort()
    if (this.#deafness !== undefined) throw this.#deafness
  }

  serve<K extends Kind>(kind: K, request: Request<K>, limits: Try): Promise<Reply<K>> {
    return this.#handlers[kind](request, limits)
  }

  readonly #handlers: Handlers = {
    get: (request, { ms }) => this.#get(request, ms),
    list: (request, { ms }) => this.#list(request, ms),
    commit: (request, { ms }) => {
      const { key = '', turn } = request.conditions[0] ?? {}
      const committed = this.#commit(request, ms)
      return turn === undefined ? committed : committed.finally(() => this.#turns.end(key, turn))
    },
    changes: (request, limits) => this.#changes(request, limits),
    acquire: (request, { signal }) => this.#lines.acquire(request, signal),
    renew: async ({ fence }, { ms }) => {
      const conditions = [{ key: OWNERS + fence.name, revision: fence.revision }]
      const writes = [{ key: RENEWALS + fence.name, value: this.engine.clock?.stamp() ?? RENEWAL }]
      return { ok: this.#isOurs(fence) && (await this.engine.commit({ conditions, writes }, ms)).ok }
    },
    release: async (request, { ms }) => ({
      ok: this.#isOurs(request.fence) && (await this.#lines.release(request, ms)),
    }),
    withdraw: (request, { ms }) => this.#lines.withdraw(request, ms).then(() => ({ ok: true })),
    unlock: (request, { ms }) => this.#lines.unlock(request, ms),
    describe: (_request, { ms }) => this.#describe(ms),
    raise: async ({ token }, { ms }) => {
      await raiseTokens(this.engine, token, ms)
      await this.check(ms)
      return { ok: true }
    },
  }

  async #get({ key, turn }: Request<'get'>, ms: number): Promise<Reply<'get'>> {
    const dueAt = this.#clock.now + ms
    const hasTurn = turn && (await this.#turns.take(key, turn))
    const leftMs = Math.max(1, dueAt - this.#clock.now)
    const [entry] = (await this.engine.read({ from: VALUES + key, limit: 1 }, leftMs)).entries
    const { revision = 0, value } = entry ?? {}
    if (hasTurn === undefined) return { revision, value }
    return { revision, value: (hasTurn ? value : undefined) ?? new Uint8Array(), hasTurn }
  }

  async #list({ prefix, after, limit }: Request<'list'>, ms: number): Promise<Reply<'list'>> {
    const from = after === undefined || byKey({ key: after }, { key: prefix }) < 0 ? prefix : `${after}\0`
    const page = await this.engine.read({ from: VALUES + from, prefix: VALUES + prefix, limit }, ms)
    const entries = page.entries.map(({ key, value, revision }) => ({
      key: key.slice(VALUES.length),
      value,
      revision,
    }))
    return { entries, revision: page.revision, more: page.more, store: this.identity.id }
  }

  async #commit({ fence, ...asked }: Request<'commit'>, ms: number): Promise<Reply<'commit'>> {
    const conditions = asked.conditions.map(({ key, revision }) => ({ key: VALUES + key, revision }))
    const writes = asked.writes.map(({ key, value }) => ({ key: VALUES + key, value }))
    if (fence === undefined) return this.engine.commit({ conditions, writes }, ms)
    const lost = (): ZmqnetError => refused('LOCK_LOST', `the lock ${shown(fence.name)} is no longer held`)
    if (!this.#isOurs(fence)) throw lost()
    conditions.push({ key: OWNERS + fence.name, revision: fence.revision })
    const committed = await this.engine.commit({ conditions, writes }, ms)
    if (committed.ok) return committed
    if (conditions.length === 1) throw lost()
    const lock = await this.table.refresh(fence.name, ms).catch((error: unknown) => {
      throw unavailable(asFailure(error).message, 'rejected')
    })
    if (lock?.acquired !== fence.revision) throw lost()
    return committed
  }

  async #changes(request: Request<'changes'>, { ms, signal }: Try): Promise<Reply<'changes'>> {
    const changes = await this.#feed.changes(request, signal)
    const store = this.identity.id
    if (request.after <= this.revision || this.hasEnded || signal?.aborted === true)
      return { ...changes, store }
    // Either this member lags, or the store was restored from an older copy.
    await this.check(ms)
    return { ...changes, isGone: this.identity.head < request.after, store }
  }

  async #describe(ms: number): Promise<Reply<'describe'>> {
    const range = { from: OWNERS, prefix: OWNERS, limit: SHOWN_LOCKS }
    const [{ entries, more }] = await Promise.all([this.engine.read(range, ms), this.check(ms)])
    const locks = entries.map(({ key, value, revision }) => {
      const { holder, ttl, offset } = ownerOf(key, value)
      return { name: key.slice(OWNERS.length), holder, token: revision + offset, ttl }
    })
    const { id, head, offset } = this.identity
    const lockCount = more ? Math.max(this.table.size, locks.length + 1) : locks.length
    return { store: id, revision: head, token: head + offset, locks, lockCount }
  }

  #isOurs({ store }: Fence): boolean {
    return store === this.identity.id
  }

  /** It goes on where it was, so that the lines and the times of the locks outlast an election in etcd. */
  async #follow(): Promise<void> {
    while (!this.hasEnded) {
      this.#following = new AbortController()
      try {
        for await (const revisions of this.engine.follow(this.revision, this.#following.signal)) {
          if (revisions === 'gone') return this.end()
          this.#deafness = undefined
          this.#feed.add(revisions)
          this.table.follow(revisions)
        }
      } catch (error) {
        this.#deafness = asFailure(error)
      }
      if (!this.hasEnded) await this.#clock.pause(AGAIN_MS)
    }
  }
}
