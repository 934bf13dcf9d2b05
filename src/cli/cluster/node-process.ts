/**
 * One `zmqnet serve --json` of a cluster, from its start to its exit. The process has a group of its own, so
 * that Ctrl-C on the terminal reaches only the cluster.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import type { Duplex, Readable } from 'node:stream'
import { LineSplitter } from '../../base/line-splitter.ts'
import { CHANNEL_DESCRIPTOR, CHANNEL_VARIABLE } from './channel.ts'

/** The last lines of a process's log that are kept, to explain its death. */
const LINES_KEPT = 3
/** A longer line is logged in parts. The largest text fits, even if JSON has escaped most of it. */
const MAX_LINE_BYTES = 256 * 1024 * 1024
/** How long the output of an ended process is awaited. A child of it may keep the pipes open for ever. */
const LAST_OUTPUT_MS = 100
/** Flags of Node.js that take a port, restart the process, or run something else than the program. */
const OWN_FLAG = /^(?:--(?:inspect|debug-port|watch|eval|print|input-type)|-(?:e|p|pe)$)/

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  /** True if the process has succeeded, or the cluster has stopped it. */
  readonly expected: boolean
}

export interface ProcessListener {
  log(name: string, line: string): void
  /** Called with each event that `serve --json` prints, and each JSON line of the module that has `event`. */
  event(name: string, event: Readonly<Record<string, unknown>>): void
  /** `error` is the message with which a listening node has failed. For any other, `explain` has it. */
  exit(name: string, exit: Exit, error: string | undefined): void
}

export class NodeProcess {
  readonly name: string
  /** Resolves with true when the node listens, and with false if its process ends before that. */
  readonly listening: Promise<boolean>
  readonly exited: Promise<Exit>
  address: string | undefined
  exit: Exit | undefined
  readonly #child: ChildProcess
  readonly #channel: Duplex | undefined
  #lines: readonly string[] = []
  #error: string | undefined
  #isStopped = false

  /** `args` are the program and its arguments. */
  constructor(name: string, args: readonly string[], listener: ProcessListener) {
    const child = spawn(process.execPath, [...inheritedFlags(process.execArgv), ...args], {
      detached: true,
      windowsHide: true,
      env: { ...process.env, [CHANNEL_VARIABLE]: '1' },
      stdio: ['ignore', 'pipe', 'pipe', 'overlapped'],
    })
    this.name = name
    this.#child = child
    // If file descriptors are exhausted, the streams are missing and an "error" event follows.
    this.#channel = child.stdio?.[CHANNEL_DESCRIPTOR] as Duplex | undefined
    child.on('error', (error) => this.#keep(error.message))
    this.exited = this.#end().then((exit) => {
      this.exit = exit
      for (const flush of flushes) flush()
      listener.exit(name, exit, this.address === undefined ? undefined : this.#error)
      return exit
    })
    const log = (line: string): void => listener.log(name, this.#keep(line))
    this.listening = new Promise((resolve) => {
      readLines(this.#channel, (line) => {
        const report = parsed(line)
        if (report?.event === 'listening') {
          this.address = report.address
          resolve(true)
        }
        if (report?.event !== undefined) listener.event(name, report)
        else if (report?.error !== undefined) this.#error = report.error.message
        else log(line)
      })
      void this.exited.then(() => resolve(false))
    })
    const onOutput = (line: string): void => {
      log(line)
      const entry = parsed(line)
      if (entry?.event !== undefined) listener.event(name, entry)
    }
    const flushes = [readLines(child.stderr, log), readLines(child.stdout, onOutput)]
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Says how the process has ended, with its error or else the last lines that it wrote. */
  explain(exit: Exit): string {
    return describeExit(this.name, exit, this.#error ?? (this.#lines.join('\n') || undefined))
  }

  /** Asks the node to drain and end. A signal could be its second one, and on Windows it would kill. */
  stop(): void {
    this.#isStopped = true
    this.#channel?.write('stop\n')
  }

  kill(): void {
    this.#isStopped = true
    this.#child.kill('SIGKILL')
  }

  /** Resolves when the process has ended, and what it wrote was read. */
  #end(): Promise<Exit> {
    return new Promise((resolve) => {
      let exit: Exit | undefined
      const record = (code: number | null, signal: NodeJS.Signals | null): Exit => {
        exit ??= { code, signal, expected: this.#isStopped || code === 0 }
        return exit
      }
      this.#child.once('close', (code, signal) => resolve(record(code, signal)))
      this.#child.once('exit', (code, signal) => {
        setTimeout((ended) => setImmediate(resolve, ended), LAST_OUTPUT_MS, record(code, signal)).unref()
      })
    })
  }

  #keep(line: string): string {
    if (line.trim() !== '') this.#lines = [...this.#lines, line].slice(-LINES_KEPT)
    return line
  }
}

export function describeExit(name: string, { code, signal }: Exit, reason?: string): string {
  const more = reason === undefined ? '' : `:${`\n${reason}`.replaceAll('\n', '\n  ')}`
  if (signal !== null) return `${name} was ended by ${signal}${more}`
  return code === 0 ? `${name} has ended${more}` : `${name} ended with code ${code}${more}`
}

/** The flags of Node.js that the nodes get, such as a loader for TypeScript. */
export function inheritedFlags(flags: readonly string[]): readonly string[] {
  let isInherited = true
  return flags.filter((word) => {
    // A word without a dash is the value of the flag before it.
    if (word.startsWith('-')) isInherited = !OWN_FLAG.test(word)
    return isInherited
  })
}

/**
 * Returns a function that passes on an unfinished line. The lines are only logged, so bytes that are not
 * UTF-8 become U+FFFD, and stop nothing.
 */
function readLines(stream: Readable | null | undefined, onLine: (line: string) => void): () => void {
  const lines = new LineSplitter(Number.POSITIVE_INFINITY)
  const flush = (): void => {
    if (lines.sizeBytes > 0) onLine(lines.flush())
  }
  stream?.setEncoding('utf8').on('error', flush).on('end', flush)
  stream?.on('data', (text: string) => {
    for (const line of lines.push(text)) onLine(line)
    if (lines.sizeBytes > MAX_LINE_BYTES) flush()
  })
  return flush
}

function parsed(line: string): { event?: string; address?: string; error?: { message: string } } | undefined {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}
