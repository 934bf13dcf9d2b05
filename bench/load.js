/**
 * The loops that all sides share, so that a difference between two sides is theirs and not that of the loop.
 */

import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

/**
 * Keeps `inFlight` operations under way for about `ms` milliseconds, after a quarter of this time that does
 * not count. It counts from the end of one operation to the end of another, so no part of an operation counts
 * as a whole one. With `everyMs`, an operation begins this long after the one before it, or later.
 */
export async function measure(operation, { inFlight, batch = 1, everyMs }, ms) {
  const warmAt = performance.now() + ms / 4
  const timesMs = []
  let beganAt
  let endedAt
  let count = 0
  let allCount = 0
  const work = async () => {
    let lastAt = performance.now()
    while (endedAt === undefined) {
      try {
        await operation()
      } catch (error) {
        endedAt = 0
        throw error
      }
      const now = performance.now()
      allCount += 1
      if (endedAt !== undefined) return
      if (beganAt !== undefined) {
        count += 1
        if (inFlight === 1) timesMs.push(now - lastAt)
        if (now - beganAt >= ms) endedAt = now
      } else if (now >= warmAt) beganAt = now
      if (everyMs !== undefined) await pause(lastAt + everyMs - now)
      lastAt = everyMs === undefined ? now : performance.now()
    }
  }
  await Promise.all(Array.from({ length: inFlight }, work))
  const perSecond = (count * batch * 1000) / (endedAt - beganAt)
  return { allCount: allCount * batch, perSecond, ...percentilesOf(timesMs) }
}

/**
 * An open loop: begins `perSecond` operations each second, whether or not the earlier ones have ended. A time
 * counts from the real beginning, because the timers of Node.js are less exact than a call is long.
 */
export async function measureOpen(operation, { perSecond }, ms) {
  const beganAt = performance.now()
  const count = Math.ceil((perSecond * ms * 1.25) / 1000)
  const timed = async () => {
    const at = performance.now()
    await operation()
    return performance.now() - at
  }
  const all = []
  while (all.length < count) {
    const due = Math.min(count, ((performance.now() - beganAt) * perSecond) / 1000)
    while (all.length < due) all.push(timed())
    await pause(1)
  }
  const timesMs = (await Promise.all(all)).slice(Math.floor(count / 5))
  return { allCount: count, ...percentilesOf(timesMs) }
}

function percentilesOf(timesMs) {
  timesMs.sort((left, right) => left - right)
  const at = (share) => timesMs[Math.floor(timesMs.length * share)]
  return { p50Ms: at(0.5), p99Ms: at(0.99) }
}

/**
 * One-way messages and topics: sends a batch, then asks the server how many its handler has counted, until it
 * has all. The server also counts what it got in earlier laps.
 */
export async function oneWay(send, askArrived, batch) {
  let sent = await askArrived()
  return async () => {
    for (let index = 0; index < batch; index += 1) send()
    sent += batch
    const wanted = sent
    while ((await askArrived()) < wanted);
  }
}

/** What a server does for a job: the last of five is slow. A job with a number is noted in the ledger. */
export function work(index, job) {
  if (job) note('ran', job)
  return pause(index === 4 && !job ? 300 : 20)
}

/** Jobs with numbers, whose outcome is noted in the ledger. */
export function numbered(call) {
  let count = 0
  return async () => {
    count += 1
    const job = count
    await call(job).then(
      () => note('done', job),
      ({ outcome = 'failed' }) => note(outcome, job),
    )
  }
}

/** A file, because a server that is killed says nothing more. */
function note(what, job) {
  appendFileSync(process.env.ZMQNET_BENCH_LEDGER, `${what} ${job}\n`)
}
