/**
 * The child process of `zmqnet lock`, which must not outlive its lock.
 *
 * The command leads its own process group, so that one signal also reaches its children. If this process is
 * killed, a guard terminates that group. The guard is a shell that blocks on a pipe, which the kernel closes
 * when this process dies. While this process is stopped or the machine is paused, only the lock's fencing
 * token offers protection.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { cannot } from '../../base/wording.ts'
import { spawnArguments } from '../../integrations/http/workers/command/program.ts'
import { HAS_GROUPS, POLL_MS, ProcessGroup } from '../../integrations/process-group.ts'
import { StopSignals } from '../../node/runtime/stop-signals.ts'
import type { LockedCommand } from '../shared/io.ts'

/** Interval for polling `lock.held`, because timers do not advance while the machine sleeps. */
const CHECK_MS = 250
/** A second stop signal kills the command. SIGHUP is excluded, because many programs reload on it. */
const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT']
const END_SIGNALS: readonly NodeJS.Signals[] = [...STOP_SIGNALS, 'SIGHUP']
const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = [...END_SIGNALS, 'SIGUSR1', 'SIGUSR2', 'SIGWINCH']
/** Reads the process group id, then kills the group unless a second line follows. $1: grace in seconds. */
const GUARD_SCRIPT =
  'read -r group || exit; read -r _ && exit; ' +
  'kill -s TERM -- "-$group" && sleep "$1"; kill -s KILL -- "-$group"'

/** Resolves with the command's exit code, or with 128 plus the number of the signal that ended it. */
export async function runLocked(command: LockedCommand, { ignoresHangup = false } = {}): Promise<number> {
  const { program, env, graceMs } = command
  const guard = startGuard(graceMs)
  // Without a listener, a signal during startup would be lost or end this process. Ctrl-Z would stop only
  // this process, so the command would keep running while the lock is not renewed.
  const catchOnly = (): void => {}
  const caught = [...FORWARDED_SIGNALS, 'SIGTSTP']
  for (const name of caught) process.on(name, catchOnly)
  try {
    const [file, args, options] = await spawnArguments(command)
    const child = spawn(file, args, { ...options, env, stdio: 'inherit', detached: HAS_GROUPS })
    if (child.pid === undefined) throw (await once(child, 'error'))[0]
    // The guard misses a kill of this process before this line. Wrapping the command in a shell would close
    // that gap, but would drop environment variables with unusual names.
    guard?.stdin?.write(`${child.pid}\n`)
    const exitCode = await supervise(child, command, ignoresHangup)
    guard?.stdin?.write('\n')
    return exitCode
  } catch (cause) {
    throw cannot(`run "${program}"`, (cause as Error).message, { code: 'INVALID_ARGUMENT', cause })
  } finally {
    guard?.stdin?.end()
    for (const name of caught) process.off(name, catchOnly)
  }
}

function startGuard(graceMs: number): ChildProcess | undefined {
  if (!HAS_GROUPS) return undefined
  const guard = spawn('/bin/sh', ['-c', GUARD_SCRIPT, 'zmqnet-lock-guard', (graceMs / 1000).toFixed(3)], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  // In a container image without a shell, the command runs without a guard.
  guard.on('error', () => {})
  guard.stdin?.on('error', () => {})
  return guard
}

async function supervise(
  child: ChildProcess,
  { lock, graceMs }: LockedCommand,
  ignoresHangup: boolean,
): Promise<number> {
  const group = new ProcessGroup(child)
  let stopping: Promise<void> | undefined
  let hasEndSignal = false
  const signals = new StopSignals()
  const stop = (): void => {
    stopping ??= group.stop(graceMs)
  }
  const forward = (name: NodeJS.Signals): void => {
    const meaning = STOP_SIGNALS.includes(name) ? signals.classify(name) : undefined
    if (meaning === 'duplicate' || (name === 'SIGHUP' && ignoresHangup)) return
    hasEndSignal ||= END_SIGNALS.includes(name)
    // If a launcher adds another signal to the first, the command decides what that means.
    if (meaning === 'force' && !signals.isRecent) group.signal('SIGKILL')
    // On Windows, the console itself delivers Ctrl-C to the command.
    if (HAS_GROUPS) group.signal(name)
  }
  for (const name of FORWARDED_SIGNALS) process.on(name, forward)
  lock.signal.addEventListener('abort', stop)
  let suspension: Promise<void> | undefined
  const check = (): void => {
    if (lock.signal.aborted) stop()
    else if (!lock.held)
      suspension ??= suspendUntilDecided(group, lock).finally(() => {
        suspension = undefined
      })
  }
  const checking = setInterval(check, CHECK_MS)
  check()
  try {
    const [code, name] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
    // A signal ends a shell immediately, but its children may still be cleaning up and need the lock.
    while (hasEndSignal && stopping === undefined && group.isRunning) await sleep(POLL_MS)
    await suspension
    await stopping
    await group.treeKill
    // A process forked during the last check must not outlive the lock.
    if (hasEndSignal) group.signal('SIGKILL')
    return code ?? 128 + constants.signals[name]
  } finally {
    clearInterval(checking)
    lock.signal.removeEventListener('abort', stop)
    for (const name of FORWARDED_SIGNALS) process.off(name, forward)
  }
}

/** Pauses the group after a wall-clock jump, until a renewal shows (within 2 s) if the lock is still held. */
async function suspendUntilDecided(group: ProcessGroup, lock: LockedCommand['lock']): Promise<void> {
  if (HAS_GROUPS) group.signal('SIGSTOP')
  while (!lock.held && !lock.signal.aborted) await sleep(POLL_MS)
  if (HAS_GROUPS) group.signal('SIGCONT')
}
