/**
 * What one party does to counters. All parties go through rounds by their common clock. A round has a key of
 * its own and a few beats, at which all act at once, so that their increments meet in batches.
 */

import type { Lock } from '../../../src/features/store/api.ts'
import { BASE } from './counter-ledger.ts'
import { COUNTERS, type CounterRequest, type Request, type Result } from './history.ts'
import type { Surroundings } from './party.ts'

const BEATS = 4
const BEAT_MS = 100
/** The digits of a counter that belong to one party. A safe integer has 33 of them. */
const DIGITS = 6
/** The short ones end at a beat or between two. The long ones outlive the run, and differ in `expiresIn`. */
const TTLS_MS = [BEAT_MS / 2, BEAT_MS, BEAT_MS, 2 * BEAT_MS, 86_400_000, 2 * 86_400_000]

type Attempt = (request: Request, call: () => Promise<Result>) => Promise<Result | undefined>
type Asked = Omit<CounterRequest, 'kind'>

export class Counting {
  readonly #around: Surroundings
  readonly #attempt: Attempt
  readonly #options: { readonly deadline: number }
  /** The digit of the present round for an increment under a lock, until that is made. */
  #spare: Pick<Asked, 'key' | 'by'> | undefined
  #isStopped = false

  constructor(around: Surroundings, attempt: Attempt, options: { readonly deadline: number }) {
    this.#around = around
    this.#attempt = attempt
    this.#options = options
  }

  /** It waits for the next round, because an earlier life of this party may have used the present one. */
  async round(): Promise<void> {
    const { now, pause, paceMs, index } = this.#around
    const roundMs = Math.max(2 * BEATS * BEAT_MS, 4 * paceMs)
    const round = Math.floor(now() / roundMs) + 1
    const key = `${COUNTERS}${round}`
    const [spare, ...digits] = Array.from({ length: DIGITS }, (_, each) => BASE ** (DIGITS * index + each))
    for (let beat = 0; beat < BEATS; beat += 1) {
      const atMs = round * roundMs + beat * BEAT_MS
      while (now() < atMs) await pause(Math.ceil(atMs - now()))
      if (this.#isStopped) return
      if (beat === 0) this.#spare = { key, by: spare }
      const calls = this.#choose(key, digits, beat).map((asked) => this.#ask(asked))
      // A party that waited for a slow store would miss the beats of the others.
      void Promise.all(calls).then(() => this.#ask({ action: 'get', key }))
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Undefined when this round has had its increment under a lock. */
  incrementUnder({ id, lock }: { id: string; lock: Lock }): Promise<Result | undefined> | undefined {
    const spare = this.#spare
    this.#spare = undefined
    return spare && this.#ask({ action: 'increment', ...spare, ttl: this.#ttl(), lock: id }, lock)
  }

  /** Takes the digits that it uses. */
  #choose(key: string, digits: number[], beat: number): Asked[] {
    const increments = (most: number): Asked[] =>
      digits.splice(0, most).map((by) => ({ action: 'increment', key, by, ttl: this.#ttl() }))
    const touch = (): Asked[] => [{ action: 'touch', key, ttl: this.#pick(TTLS_MS) }]
    if (beat === 0) return increments(2)
    return this.#pick<() => Asked[]>([
      () => increments(1),
      () => increments(2),
      () => [...touch(), ...increments(1)],
      touch,
      touch,
      () => digits.splice(0, 1).map((by) => ({ action: 'update', key, by })),
      () => digits.splice(0, 1).map((by) => ({ action: 'put', key, by, ttl: this.#ttl() })),
      () => [{ action: 'delete', key }],
    ])()
  }

  #ask(asked: Asked, lock?: Lock): Promise<Result | undefined> {
    return this.#attempt({ kind: 'counter', ...asked }, () => this.#call(asked, lock))
  }

  async #call({ action, key, by = 0, ttl }: Asked, lock: Lock | undefined): Promise<Result> {
    const { store } = this.#around
    const options = this.#options
    switch (action) {
      case 'increment':
        return { count: (await store.increment(key, by, { ...options, ttl, lock })).value }
      case 'touch':
        return { existed: await store.touch(key, { ...options, ttl: ttl as number }) }
      case 'update': {
        const stored = await store.update<number>(key, (count = 0) => count + by, { ...options, ttl: 'keep' })
        return { count: stored.value }
      }
      case 'get': {
        const found = await store.get<number>(key, options)
        return { count: found?.value, expiresIn: found?.expiresIn }
      }
      case 'put':
        await store.put(key, by, { ...options, ttl })
        return {}
      case 'delete':
        await store.delete(key, options)
        return {}
    }
  }

  #ttl(): number | undefined {
    return this.#pick([undefined, ...TTLS_MS])
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#around.random.below(choices.length)] as T
  }
}
