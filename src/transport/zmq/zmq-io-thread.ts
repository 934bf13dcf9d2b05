/**
 * Lets a process with long turns send all that the operating system takes, and read all that it has received,
 * as direct sockets do.
 *
 * libzmq's queues hold only a few messages, and its I/O thread moves them. So a full or empty queue often
 * means only that this thread has not run yet, and leaving the rest to the next turn would limit the process
 * to one queue per turn. Longer queues would let control messages wait behind more data on a thin link.
 */

import { performance } from '../../event-loop/real-timers.ts'
import { TURN } from '../../event-loop/turn-budget.ts'
import { turnMeter } from '../../event-loop/turn-meter.ts'

/** Without progress for this part of a turn, the link or the peer is the limit, and the wait was wasted. */
const PATIENCE = { share: 0.1, maxMs: 30 }
const PAUSE_MS = 0.1

let cell: Int32Array | undefined

/**
 * Blocks for a moment, so that the I/O thread can run. Returns false instead if a wait that has lasted
 * `waitedMs` is over. All waits of a turn together take at most as long as the program.
 */
export function yieldToIoThread(waitedMs: number): boolean {
  turnMeter.start()
  const { recentMs, blockedMs } = turnMeter
  const now = performance.now()
  if (blockedMs >= Math.min(recentMs, TURN.maxMs)) return false
  if (waitedMs >= Math.min(PATIENCE.share * recentMs, PATIENCE.maxMs)) return false
  cell ??= new Int32Array(new SharedArrayBuffer(4))
  Atomics.wait(cell, 0, 0, PAUSE_MS)
  turnMeter.noteBlocked(performance.now() - now)
  return true
}

/** Returns true once `isReady` does, and false when the wait is over. */
export function waitForIoThread(isReady: () => boolean): boolean {
  const before = turnMeter.blockedMs
  while (!isReady()) if (!yieldToIoThread(turnMeter.blockedMs - before)) return false
  return true
}

/** Runs an operation that is ready. zeromq.js leaves each 512th to the next turn, unless its timeout is 0. */
export function runAtOnce<Option extends string, Result>(
  socket: Record<Option, number>,
  timeout: Option,
  operation: () => Result,
): Result {
  const usualMs = socket[timeout]
  socket[timeout] = 0
  try {
    return operation()
  } finally {
    socket[timeout] = usualMs
  }
}
