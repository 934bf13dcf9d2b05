/**
 * One `zmqnet serve --json` of a cluster, from its start to its exit. The process has a group of its own, so
 * that Ctrl-C on the terminal reaches it once, through the cluster, and not a second time directly.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

/** The last lines of a process's log that are kept, to explain its death. */
const LINES_KEPT = 3

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  /** True if the process has succeeded, or the cluster has stopped it. */
  readonly expected: boolean
}

export interface ProcessListener {
  log(name: string, line: string): void
  /** Called with each event that `serve --json` prints. */
  event(name: string, event: Readonly<Record<string, unknown>>): void
  exit(name: string, exit: Exit): void
}

export class NodeProcess {
  readonly name: string
  /** Resolves with true when the node listens, and with false if its process ends before that. */
  readonly listening: Promise<boolean>
  readonly exited: Promise<Exit>
  address: string | undefined
  exit: Exit | undefined
  readonly #child: ChildProcess
  #lines: readonly string[] = []
  #isStopped = false

  /** `args` are those of Node.js, beginning with the program. */
  constructor(name: string, args: readonly string[], listener: ProcessListener) {
    const child = spawn(process.execPath, args, {
      detached: true,
      windowsHide: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.name = name
    this.#child = child
    child.on('error', (error) => this.#keep(error.message))
    this.exited = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.exit = { code, signal, expected: this.#isStopped || code === 0 }
        listener.exit(name, this.exit)
        resolve(this.exit)
      })
    })
    this.listening = new Promise((resolve) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        const event = parsed(line)
        if (event?.event === 'listening') {
          this.address = event.address
          resolve(true)
        }
        if (event?.event !== undefined) listener.event(name, event)
        // Anything else is the node's last error, or the output of its --load module.
        else listener.log(name, this.#keep(event?.error?.message ?? line))
      })
      void this.exited.then(() => resolve(false))
    })
    createInterface({ input: child.stderr }).on('line', (line) => listener.log(name, this.#keep(line)))
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Says how the process has ended, with the last lines that it wrote. */
  explain(exit: Exit): string {
    const lines = this.#lines.map((line) => `\n  ${line}`).join('')
    return `${describeExit(this.name, exit)}${lines && `:${lines}`}`
  }

  kill(signal: NodeJS.Signals): void {
    this.#isStopped = true
    if (this.exit === undefined) this.#child.kill(signal)
  }

  #keep(line: string): string {
    if (line.trim() !== '') this.#lines = [...this.#lines, line].slice(-LINES_KEPT)
    return line
  }
}

export function describeExit(name: string, { code, signal }: Exit): string {
  if (signal !== null) return `${name} was ended by ${signal}`
  return code === 0 ? `${name} has ended` : `${name} ended with code ${code}`
}

function parsed(
  line: string,
): { event?: string; address?: string; error?: { message?: string } } | undefined {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}
