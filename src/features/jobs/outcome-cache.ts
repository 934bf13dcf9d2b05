/**
 * A worker's record of finished attempts, and of denied ones, which must never start (W11, W12). A runner may
 * die between a reply and its commit, so each outcome is kept until a runner has committed it.
 */

import type { Body } from '../../node/facades/wire.ts'
import { DROPPED, type Report } from './attempts.ts'

/** Eight times the maximum number of running jobs per verb. */
export const MAX_OUTCOMES = 8192
/** Above this total, the oldest results are evicted. Their jobs still count as done. */
export const MAX_RESULTS_BYTES = 32 * 1024 * 1024
/** The maximum size of a store value. */
const MAX_RESULT_BYTES = 256 * 1024
/** How long a closing worker waits for an outcome's commit: twice the time to replace a crashed runner. */
export const UNREAD_MS = 25_000

export class OutcomeCache {
  readonly #reports = new Map<string, Report<Body>>()
  readonly #results = new Map<string, Body>()
  #resultsBytes = 0
  /** Completion times of handlers whose outcomes are not yet known to be committed, by run ID. */
  readonly #unread = new Map<string, number>()
  readonly #denied = new Set<string>()

  keep(run: string, report: Report<Body>, unreadAt?: number): void {
    this.forget(run)
    if (unreadAt !== undefined) this.#unread.set(run, unreadAt)
    if (report.state === 'done' && report.result !== undefined) {
      this.#reports.set(run, DROPPED)
      this.#keepResult(run, report.result)
    } else this.#reports.set(run, report)
    if (this.#reports.size > MAX_OUTCOMES) this.forget(oldestOf(this.#reports))
  }

  get(run: string): Report<Body> | undefined {
    const result = this.#results.get(run)
    return result === undefined ? this.#reports.get(run) : { state: 'done', result, isDropped: false }
  }

  forget(run: string): void {
    this.#reports.delete(run)
    this.#unread.delete(run)
    this.#dropResult(run)
  }

  /** Returns the number of uncommitted outcomes that a runner may still fetch. */
  unreadCount(now: number): number {
    return [...this.#unread.values()].filter((at) => now - at < UNREAD_MS).length
  }

  deny(run: string): void {
    this.#denied.add(run)
    if (this.#denied.size > MAX_OUTCOMES) this.#denied.delete(oldestOf(this.#denied))
  }

  isDenied(run: string): boolean {
    return this.#denied.has(run)
  }

  #keepResult(run: string, { type, bytes }: Body): void {
    if (bytes.length > MAX_RESULT_BYTES) return
    // Copy the bytes, because they belong to the handler or share a larger buffer.
    this.#results.set(run, { type, bytes: new Uint8Array(bytes) })
    this.#resultsBytes += bytes.length
    while (this.#resultsBytes > MAX_RESULTS_BYTES) this.#dropResult(oldestOf(this.#results))
  }

  #dropResult(run: string): void {
    this.#resultsBytes -= this.#results.get(run)?.bytes.length ?? 0
    this.#results.delete(run)
  }
}

function oldestOf(runs: { keys(): Iterator<string> }): string {
  return runs.keys().next().value
}
