/**
 * Runs a script of Node.js in a process group of its own, so that a deadline also ends its children. A child
 * in an endless loop does not notice that its parent has gone.
 */

import { type StartOptions, startProgram } from './child.ts'

/** After SIGTERM, a run has this time to stop its servers and remove its folders. */
const GRACE_MS = 10_000

export type Outcome = 'passed' | 'failed' | 'timed out'

/** `stdio` must have no pipes. The caller turns SIGINT into `process.exit()`, which ends the group. */
export function startInGroup(argv: readonly string[], options: StartOptions) {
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
  const terminate = (): void => signal('SIGTERM')
  process.setMaxListeners(0).once('exit', terminate)
  const closed = new Promise((resolve) => child.once('close', resolve)).finally(() => {
    process.off('exit', terminate)
    signal('SIGKILL')
  })
  const stop = (): Promise<unknown> => {
    terminate()
    const timer = setTimeout(() => signal('SIGKILL'), GRACE_MS)
    return closed.finally(() => clearTimeout(timer))
  }
  return { child, closed, stop }
}

export async function runInGroup(
  argv: readonly string[],
  options: StartOptions & { readonly deadlineMs: number },
): Promise<Outcome> {
  const { closed, stop } = startInGroup(argv, options)
  let isLate = false
  const timer = setTimeout(() => {
    isLate = true
    void stop()
  }, options.deadlineMs)
  const code = await closed
  clearTimeout(timer)
  if (isLate) return 'timed out'
  return code === 0 ? 'passed' : 'failed'
}
