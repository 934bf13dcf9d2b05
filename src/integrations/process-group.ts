/**
 * Signals a command and its descendants, and detects when they have exited.
 *
 * On POSIX, they form the process group that the command leads. Windows has neither groups nor signals, so
 * taskkill ends the process tree immediately. It can find the tree only while the command itself is running.
 */

import { type ChildProcess, execFile, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { win32 } from 'node:path'
import { REAL_TIME, until } from '../node/facades/async.ts'

export const HAS_GROUPS = process.platform !== 'win32'

const TASKKILL_OPTIONS = { timeout: 5000, windowsHide: true }
/** No event signals that a process group is empty. */
export const POLL_MS = 20

export class ProcessGroup {
  readonly #leader: ChildProcess
  readonly #taskkill: string | undefined
  /** A process that was running at the last check. While it runs, the /proc scan can be skipped. */
  #lastRunningPid: string | undefined
  #treeKill: Promise<void> | undefined
  #isKilled = false

  /** `taskkill` is the path of taskkill.exe, on systems without process groups. */
  constructor(leader: ChildProcess, taskkill = HAS_GROUPS ? undefined : systemProgram('taskkill.exe')) {
    this.#leader = leader
    this.#taskkill = taskkill
  }

  /** Set once taskkill has started, and resolves when it exits. The command may exit before its children. */
  get treeKill(): Promise<void> | undefined {
    return this.#treeKill
  }

  /** Returns true if any process received the signal. Without process groups, any signal but 0 kills. */
  signal(name: NodeJS.Signals | 0): boolean {
    const { pid } = this.#leader
    if (pid === undefined) return false
    if (this.#taskkill !== undefined) {
      if (this.#hasLeader && name !== 0) this.#treeKill ??= this.#killTree(this.#taskkill)
      return this.#hasLeader
    }
    try {
      return process.kill(-pid, name)
    } catch {
      return false
    }
  }

  /** Sends SIGTERM, then SIGKILL if the group is still running after the grace period. */
  async stop(graceMs: number): Promise<void> {
    const hasEnded = (): boolean => this.#isKilled || !this.signal(0)
    if (
      this.signal('SIGTERM') &&
      !(await until(REAL_TIME, hasEnded, { withinMs: graceMs, everyMs: POLL_MS }))
    )
      this.signal('SIGKILL')
    await this.#treeKill
  }

  /** Kills synchronously, for use on process exit, which would also end an asynchronous taskkill. */
  killSync(): void {
    this.#isKilled = true
    if (this.#taskkill === undefined) this.signal('SIGKILL')
    else if (this.#hasLeader) {
      spawnSync(this.#taskkill, this.#treeArguments, TASKKILL_OPTIONS)
      this.#leader.kill('SIGKILL')
    }
  }

  /** True if the group has a live process. Zombies accept signals and, without an init, are never reaped. */
  get isRunning(): boolean {
    if (!this.signal(0)) return false
    if (this.#lastRunningPid !== undefined && this.#stateOf(this.#lastRunningPid) === 'running') return true
    const members = processIds().filter((id) => this.#stateOf(id) !== undefined)
    this.#lastRunningPid = members.find((id) => this.#stateOf(id) === 'running')
    return this.#lastRunningPid !== undefined || members.length === 0
  }

  /** True until the command exits. After that, its PID may have been reused. */
  get #hasLeader(): boolean {
    return this.#leader.exitCode === null && this.#leader.signalCode === null
  }

  get #treeArguments(): string[] {
    return ['/T', '/F', '/PID', String(this.#leader.pid)]
  }

  /** Runs taskkill, then kills the command directly in case taskkill is missing or failed. */
  async #killTree(taskkill: string): Promise<void> {
    await new Promise((resolve) => execFile(taskkill, this.#treeArguments, TASKKILL_OPTIONS, resolve)).catch(
      () => {},
    )
    this.#leader.kill('SIGKILL')
  }

  /** Returns undefined for a process outside the group. See proc_pid_stat(5) for the fields. */
  #stateOf(id: string): 'running' | 'zombie' | undefined {
    try {
      const stat = readFileSync(`/proc/${id}/stat`, 'latin1')
      const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      const [state, group, threads] = [fields[0], Number(fields[2]), Number(fields[17])]
      if (group !== this.#leader.pid) return undefined
      return state === 'Z' && threads <= 1 ? 'zombie' : 'running'
    } catch {
      return undefined
    }
  }
}

/** Returns a Windows program's absolute path, so that no file in the working directory can shadow it. */
export function systemProgram(name: string): string {
  return win32.join(process.env.SystemRoot ?? 'C:\\Windows', 'System32', name)
}

/** Returns all PIDs, or none on a system without /proc. */
function processIds(): string[] {
  try {
    return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  } catch {
    return []
  }
}
