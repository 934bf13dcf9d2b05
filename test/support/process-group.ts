/**
 * Runs a script of Node.js in a process group of its own, so that a deadline also ends its children. A child
 * in an endless loop does not notice that its parent has gone.
 */

import { type StartOptions, startProgram } from './child.ts'

/** After SIGTERM, a run has this time to stop its servers and remove its folders. */
const GRACE_MS = 10_000

export type Outcome = 'passed' | 'failed' | 'timed out'

/** `stdio` must have no pipes. The caller turns SIGINT into `process.exit()`, which ends the group. */
export async function runInGroup(
  argv: readonly string[],
  options: StartOptions & { readonly deadlineMs: number },
): Promise<Outcome> {
  const child = startProgram(undefined, process.execPath, argv, {
    ...options,
    detached: true,
    killSignal: 'SIGTERM',
  }).process
  const signal = (name: NodeJS.Signals): void => {
    try {
      process.kill(-child.pid, name)
    } catch {
      // The group is empty, or the system has no groups.
      child.kill(name)
    }
  }
  const stop = (): void => signal('SIGTERM')
  let isLate = false
  const timers = [
    setTimeout(() => {
      isLate = true
      stop()
    }, options.deadlineMs),
    setTimeout(() => signal('SIGKILL'), options.deadlineMs + GRACE_MS),
  ]
  process.once('exit', stop)
  const code = await new Promise((resolve) => child.once('close', resolve))
  process.off('exit', stop)
  for (const timer of timers) clearTimeout(timer)
  signal('SIGKILL')
  if (isLate) return 'timed out'
  return code === 0 ? 'passed' : 'failed'
}
