/**
 * Plays the seeds of a long run on all cores. The run starts its own script again as a pool of players, and
 * sends each the next seed when it has answered. A crash of a player costs only the seed that it played.
 */

import { availableParallelism } from 'node:os'
import { startScript } from './child.ts'

const PLAYER = 'player'
/** V8's own threads would take the cores from the other processes. */
const NODE_OPTIONS = ['--single-threaded-gc', '--max-semi-space-size=32']

export const IS_PLAYER = process.argv[2] === PLAYER

export interface Pool<Result> {
  /** Calls `servePool` when IS_PLAYER is true. */
  readonly script: URL
  /** The script gets them from `process.argv[3]` on. */
  readonly argv?: readonly string[]
  readonly from: number
  readonly count: number
  /** Default: one for each core. */
  readonly processes?: number
  /** Gets no result when the player has died. After `'stop'`, no further seed begins. */
  onResult(seed: number, result: Result | undefined): 'stop' | undefined
}

export async function playInPool<Result>(pool: Pool<Result>): Promise<void> {
  const { script, argv = [], from, count, processes = availableParallelism() } = pool
  let [next, end, played] = [from, from + count, 0]
  const player = async (): Promise<void> => {
    const child = startScript(undefined, script, [PLAYER, ...argv], { execArgv: NODE_OPTIONS }).process
    const ended = new Promise<undefined>((resolve) => child.once('exit', () => resolve(undefined)))
    while (next < end) {
      const seed = next++
      child.send(seed)
      const answer = new Promise<Result>((resolve) => child.once('message', resolve))
      const result = await Promise.race([answer, ended])
      if (pool.onResult(seed, result) === 'stop') end = next
      played += 1
      if (played % Math.max(10, Math.ceil(count / 10)) === 0) console.error(`${played} of ${count} seeds`)
      if (result === undefined) return next < end ? player() : undefined
    }
    child.disconnect()
    await ended
  }
  await Promise.all(Array.from({ length: Math.min(processes, count) }, player))
}

/** The side of a player. A result must be JSON. */
export function servePool(play: (seed: number) => Promise<object>): void {
  process.on('message', async (seed: number) => process.send?.(await play(seed)))
}
