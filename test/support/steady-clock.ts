/**
 * The clock of real-time tests. It counts the time in which this process computes or waits, but not the time
 * in which the system does not let it run. Between two readings, it advances by the real time, but at most by
 * the CPU time plus SLACK_MS.
 *
 * It does not cover other processes, the wall clock, or the timers of sockets and servers.
 */

import { EventEmitter } from 'node:events'
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'

/** Captured now, because a test may fake them. */
const { setInterval, setTimeout, clearTimeout } = timers

const TICK_MS = 10
const SLACK_MS = 25
/** A shorter deadline is a bound that its test asserts, so progress does not renew it. */
const HANG_FROM_MS = 20_000
/** The most that progress adds to a deadline, because it may be that of another test. */
const MAX_RENEWAL_MS = 120_000

/** Emits 'stall' with the milliseconds for which this process has just been descheduled. */
export const stalls = new EventEmitter()

let sample: { at: number; usedMs: number } | undefined
let stalledMs = 0
let blockedMs = 0
let progressAt = 0

export function steadyNow(): number {
  const at = performance.now()
  sample ??= begin(at)
  if (at - sample.at >= TICK_MS / 2) {
    const last = sample
    sample = { at, usedMs: readUsedMs() }
    const lostMs = at - last.at - (sample.usedMs - last.usedMs) - SLACK_MS
    stalledMs += Math.max(0, lostMs)
    if (lostMs > 0) stalls.emit('stall', lostMs)
  }
  return at - stalledMs
}

function readUsedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000 + blockedMs
}

function begin(at: number) {
  setInterval(steadyNow, TICK_MS).unref()
  // A thread that blocks itself uses no CPU time, but stands in for one that computes.
  const { wait } = Atomics
  Atomics.wait = (array, index, value, ms = Number.POSITIVE_INFINITY) => {
    const startedAt = performance.now()
    const result = wait(array, index, value, ms)
    blockedMs += Math.min(ms, performance.now() - startedAt)
    return result
  }
  return { at, usedMs: readUsedMs() }
}

/** Returns a function that gives the milliseconds since now. */
export function stopwatch(): () => number {
  const startedAt = steadyNow()
  return () => steadyNow() - startedAt
}

/** Called by the helpers that collect something, for each new item or line. */
export function noteProgress(): void {
  progressAt = steadyNow()
}

/** Returns a function that gives the time left. A deadline against hangs counts from the last progress. */
export function startDeadline(ms: number): () => number {
  const startedAt = steadyNow()
  const latestAt = startedAt + (ms < HANG_FROM_MS ? 0 : MAX_RENEWAL_MS)
  return () => Math.min(Math.max(startedAt, progressAt), latestAt) + ms - steadyNow()
}

/** Calls `task` at such a deadline. Returns a function that cancels it. */
export function atDeadline(ms: number, task: () => void, { holdsProcess = true } = {}): () => void {
  const leftMs = startDeadline(ms)
  let timer: NodeJS.Timeout
  const arm = (): void => {
    timer = setTimeout(() => (leftMs() > 0 ? arm() : task()), Math.max(1, leftMs()))
    if (!holdsProcess) timer.unref()
  }
  arm()
  return () => clearTimeout(timer)
}
