/**
 * Another holder, as the leader sees it: it gets a copy of the ledger, and then notices of what is done (G5).
 */

import { Backoff, type Host } from '../../../node/host.ts'
import type { Holder } from './holder.ts'
import { callOptions, type Legacy, NOTICE, Notice } from './messages.ts'

/** After a crash of the leader, what was done in this time runs again. */
const NOTICE_MS = 20
const IDLE_MS = 1000
const ANSWER_MS = 10_000
/** The ids in one notice. */
const MAX_IDS = 2048
/** A holder that lacks more gets a new copy. */
const MAX_NEWS = 262_144

export interface FollowerParts {
  readonly host: Host
  readonly holder: Holder
  readonly name: string
  readonly filter: string
  /** Resolves with true when the leader has the state of this member. */
  survey(member: string): Promise<boolean>
  legacy(): Legacy
  /** The holder follows another leader, or has done so. */
  onRefusal(): void
  onChange(): void
}

export class Follower {
  readonly member: string
  isSurveyed: boolean
  /** What it has of the ledger. */
  has: 'nothing' | 'part' | 'all' = 'nothing'
  readonly #parts: FollowerParts
  readonly #stop = new AbortController()
  #wake: (() => void) | undefined
  /** Undefined while it gets no notices. */
  #news: string[] | undefined
  /** Who waits for the answer to the next notice. */
  #waiters: (() => void)[] = []
  #clients: Legacy['clients']

  constructor(parts: FollowerParts, member: string, isSurveyed: boolean) {
    this.#parts = parts
    this.member = member
    this.isSurveyed = isSurveyed
    void this.#run()
  }

  tell(ids: readonly string[]): void {
    const news = this.#news
    if (news === undefined) return
    if (news.length === 0) this.#parts.host.after(NOTICE_MS, () => this.#wake?.())
    for (const id of ids) news.push(id)
    if (news.length > MAX_NEWS) this.#news = undefined
  }

  /** Sends a notice now. Resolves when the holder has all news, or will not get them. */
  flush(): Promise<void> {
    if (this.has === 'nothing') return Promise.resolve()
    this.#wake?.()
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  stop(): void {
    this.#stop.abort()
    this.#wake?.()
  }

  async #run(): Promise<void> {
    const { host, survey, onChange } = this.#parts
    const { signal } = this.#stop
    const backoff = new Backoff(NOTICE_MS, 8 * IDLE_MS)
    while (!signal.aborted) {
      this.isSurveyed ||= await survey(this.member)
      if (this.isSurveyed && (await this.#copy())) {
        onChange()
        const againAt = host.now + Math.max(IDLE_MS / 4, backoff.next())
        const wantsCopy = (): boolean =>
          this.has !== 'all' && host.now >= againAt && !this.#parts.holder.hasDoubt
        let isFollowing = true
        while (isFollowing && !signal.aborted && !wantsCopy()) isFollowing = await this.#notify()
        if (isFollowing && !signal.aborted) continue
      }
      this.has = 'nothing'
      this.isSurveyed = false
      this.#news = this.#clients = undefined
      for (const resolve of this.#waiters.splice(0)) resolve()
      await host.pause(Math.min(backoff.next(), IDLE_MS), signal)
    }
  }

  async #copy(): Promise<boolean> {
    const { holder } = this.#parts
    const { isWhole, start } = await holder.prepareCopy()
    if (this.#stop.signal.aborted) return false
    this.#news = []
    const epochs = isWhole ? [...holder.ledger.epochs] : []
    if (!(await holder.copyTo(this.member, { epochs, isFarewell: false, start }))) return false
    this.has = isWhole ? 'all' : 'part'
    return true
  }

  async #notify(): Promise<boolean> {
    const { host, holder, name, filter, onRefusal } = this.#parts
    if (this.#waiters.length === 0 && (this.#news?.length ?? 0) < MAX_IDS) {
      const isIdle = this.#news?.length === 0 && this.#clients !== undefined
      await this.#sleep(isIdle ? IDLE_MS : NOTICE_MS)
    }
    if (this.#news === undefined || this.#stop.signal.aborted) return false
    const done = this.#news.splice(0, MAX_IDS)
    const isAll = this.#news.length === 0
    const waiters = isAll ? this.#waiters.splice(0) : []
    const { clients, ...rest } = this.#parts.legacy()
    const legacy = clients === this.#clients ? rest : { ...rest, clients }
    const size = isAll && !holder.isFull ? holder.ledger.open.size : undefined
    const body = Notice.encode({ name, filter, done, legacy, size } as Notice)
    const follows = await host.call(NOTICE, body, callOptions(this.member, ANSWER_MS)).catch(() => undefined)
    this.#clients = clients
    if (follows === false && !this.#stop.signal.aborted) onRefusal()
    for (const resolve of waiters) resolve()
    return follows === true
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#parts.host.after(ms, () => this.#wake?.())
      this.#wake = () => {
        cancel()
        this.#wake = undefined
        resolve()
      }
    })
  }
}
