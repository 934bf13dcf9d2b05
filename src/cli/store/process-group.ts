/**
 * The process group that a command leads: how to signal it, and how to learn that it has ended. Windows has
 * no groups, so there it is only the command.
 */

import type { ChildProcess } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

export const HAS_GROUPS = process.platform !== 'win32'

export class ProcessGroup {
  readonly #leader: ChildProcess
  /** A process that ran at the last look. While it does, the others need no look. */
  #witness: string | undefined

  constructor(leader: ChildProcess) {
    this.#leader = leader
  }

  /** Whether a process got the signal. */
  signal(name: NodeJS.Signals | 0): boolean {
    const { pid } = this.#leader
    try {
      return HAS_GROUPS && pid !== undefined ? process.kill(-pid, name) : this.#leader.kill(name)
    } catch {
      return false
    }
  }

  /** Zombies take signals too, and in a container without an init process they stay for ever. */
  get isRunning(): boolean {
    if (!this.signal(0)) return false
    if (this.#witness !== undefined && this.#stateOf(this.#witness) === 'running') return true
    const members = processIds().filter((id) => this.#stateOf(id) !== undefined)
    this.#witness = members.find((id) => this.#stateOf(id) === 'running')
    return this.#witness !== undefined || members.length === 0
  }

  /** Undefined for a process outside of the group. The fields are those of proc_pid_stat(5). */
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

/** Empty on a system without /proc. */
function processIds(): string[] {
  try {
    return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  } catch {
    return []
  }
}
