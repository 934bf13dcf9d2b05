/**
 * The loops that all sides share, so that a difference between two sides is theirs and not that of the loop.
 */

import { setTimeout as pause } from 'node:timers/promises'

/**
 * Keeps `inFlight` operations under way, and begins no more after `count` messages or `ms` milliseconds. The
 * time runs until the last one has ended, so that the rate and the CPU time are those of whole operations.
 * With `everyMs`, an operation begins this long after the one before it, or later.
 */
export async function measure(operation, { inFlight, batch = 1, everyMs, isTimed }, limit) {
  const { count: most = Infinity, ms = Infinity } = limit
  const beganAt = performance.now()
  const timesMs = []
  let count = 0
  const work = async () => {
    for (let at = performance.now(); count < most && (count === 0 || at - beganAt < ms); ) {
      count += batch
      await operation()
      const now = performance.now()
      if (inFlight === 1 || isTimed) timesMs.push(now - at)
      if (everyMs !== undefined) await pause(Math.max(0, at + everyMs - now))
      at = everyMs === undefined ? now : performance.now()
    }
  }
  await Promise.all(Array.from({ length: inFlight }, work))
  return { count, perSecond: (count * 1000) / (performance.now() - beganAt), ...percentilesOf(timesMs) }
}

/**
 * An open loop: begins `perSecond` operations each second, whether or not the earlier ones have ended. A time
 * counts from the real beginning, because the timers of Node.js are less exact than a call is long.
 */
export async function measureOpen(operation, { perSecond }, { ms }) {
  const beganAt = performance.now()
  const count = Math.ceil((perSecond * ms) / 1000)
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
  return { count, ...percentilesOf(await Promise.all(all)) }
}

/** The slow calls begin while quick ones are still open. `call` gets for how long its handler blocks. */
export async function measureSlowing(call, { inFlight }) {
  const [quick, slow, slowMs] = [3000, 300, 5]
  const timesMs = []
  let count = 0
  let slowSince
  const work = async () => {
    while (count < quick + slow) {
      count += 1
      const at = performance.now()
      const isSlow = count > quick
      if (isSlow) slowSince ??= at
      await call(isSlow ? slowMs : 0)
      if (isSlow) timesMs.push(performance.now() - at)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, work))
  return { count, perSecond: (slow * 1000) / (performance.now() - slowSince), ...percentilesOf(timesMs) }
}

/** Blocks without a core, as if each server had a machine of its own. */
export function block(ms) {
  if (ms > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Gives the result of `measured`, and repeats `operation` until then. */
export async function beside(operation, measured) {
  let isOver = false
  const repeat = async () => {
    while (!isOver) await operation()
  }
  const ended = measured.finally(() => {
    isOver = true
  })
  return (await Promise.all([ended, repeat()]))[0]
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

/** What a server does for a job: the last of five is slow. */
export function work(index) {
  return pause(index === 4 ? 300 : 20)
}
