/**
 * Spawns the LMDB child process and converts its exit into a failure. The child never keeps the node's
 * process alive; only the timers of pending requests do.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { printable } from '../../base/text.ts'
import { damaged, failed, unavailable } from './failures.ts'
import {
  type Batch,
  type EngineFailure,
  READS_DESCRIPTOR,
  type Report,
  receiveFrames,
  type Settings,
  sendFrame,
  WRITES_DESCRIPTOR,
} from './messages.ts'

/** LMDB does not validate its file, so corruption can crash it with one of these signals. */
const CRASH_SIGNALS = ['SIGBUS', 'SIGSEGV', 'SIGABRT', 'SIGFPE']
/** The number of trailing stderr characters that are buffered, and that an error message includes. */
const STDERR_KEPT = 8192
const STDERR_SHOWN = 600

export class LmdbChildProcess {
  /** Resolves when the process is gone. */
  readonly ended: Promise<void>
  readonly #process: ChildProcess
  #isKilled = false

  /** The last report is "broken", unless `kill` was called. Throws an EngineFailure or a `spawn` error. */
  constructor(settings: Settings, onReport: (report: Report, descriptor: number) => void) {
    // In a single executable, `execPath` is the user's program.
    if (
      process.versions.bun !== undefined ||
      process.versions.deno !== undefined ||
      process.getBuiltinModule?.('node:sea').isSea()
    )
      throw failed(`only Node.js can open ${settings.dir}; give this folder to a member that runs on Node.js`)
    const program = join(import.meta.dirname, 'lmdb-process.js')
    if (!existsSync(program))
      throw failed(
        `the file ${program} is missing; keep the package zmqnet out of your program's bundle, and ship ` +
          'the whole node_modules',
      )
    const report = (message: Report, descriptor = WRITES_DESCRIPTOR): void => {
      if (!this.#isKilled) onReport(message, descriptor)
    }
    // Unlike `fork`, `spawn` does not inherit flags such as --inspect or -e.
    const flags = ['--max-semi-space-size=4', ...yarnHooks()]
    const child = spawn(process.execPath, [...flags, program, JSON.stringify(settings)], {
      stdio: ['ignore', 'ignore', 'pipe', 'overlapped', 'overlapped'],
      env: environment(),
      // Keeps the terminal's Ctrl-C and Ctrl-Z from reaching the child.
      detached: true,
      windowsHide: true,
    })
    this.#process = child
    let stderr = ''
    const errors = child.stderr?.setEncoding('utf8') as Socket | undefined
    errors?.on('error', () => {}).unref()
    errors?.on('data', (text: string) => {
      stderr = (stderr + text).slice(-STDERR_KEPT)
    })
    this.ended = new Promise((resolve) => {
      const end = (failure: EngineFailure): void => {
        report({ kind: 'broken', fault: { ...failure, outcome: 'unknown' } })
        resolve()
      }
      child.on('error', (error) => end(cannotStart(error)))
      child.on('close', (code, signal) => end(exitFailure(settings.dir, signal ?? `code ${code}`, stderr)))
    })
    child.unref()
    for (const descriptor of [WRITES_DESCRIPTOR, READS_DESCRIPTOR]) {
      // If file descriptors are exhausted, the sockets are missing and an "error" event follows.
      const socket = child.stdio?.[descriptor] as Socket | undefined
      socket?.on('error', () => child.kill('SIGKILL')).unref()
      if (socket) receiveFrames<Report>(socket, (message) => report(message, descriptor))
    }
  }

  send(descriptor: number, batch: Batch<unknown>): void {
    sendFrame(this.#process.stdio[descriptor] as Socket, batch)
  }

  kill(): void {
    this.#isKilled = true
    if (this.#process.pid !== undefined) this.#process.kill('SIGKILL')
  }
}

export function cannotStart(error: Error): EngineFailure {
  return unavailable(`the process for LMDB cannot start (${error.message}); check the limits of this process`)
}

function exitFailure(dir: string, cause: string, stderr: string): EngineFailure {
  // Strip stack frames, which would push the error message out of the excerpt.
  const lines = stderr.replace(/^(\s+at |Node\.js v).*/gm, '')
  const last = printable(lines.replace(/\s+/g, ' ').trim().slice(-STDERR_SHOWN))
  const how = last === '' ? cause : `${cause} (stderr: ${last})`
  if (CRASH_SIGNALS.includes(cause)) return damaged(dir, `LMDB crashed with ${how}`)
  return unavailable(`the process for LMDB in ${dir} ended with ${how}; the next operation starts a new one`)
}

/** Returns the flags for this process's Yarn Plug'n'Play hooks, needed to load packages from zip files. */
function yarnHooks(): string[] {
  // Yarn quotes paths that contain spaces as JSON strings.
  const words = process.env.NODE_OPTIONS?.match(/"[^"]*"|[^\s"]+/g) ?? []
  const unquoted = words.map((word) => word.replaceAll('"', '').replaceAll('\\\\', '\\'))
  return [...unquoted, ...process.execArgv].flatMap((word) => {
    const path = word.replace(/^--[\w-]+=/, '')
    if (/\.pnp\.c?js$/.test(path)) return ['--require', path]
    return path.endsWith('.pnp.loader.mjs') ? ['--no-warnings', '--experimental-loader', path] : []
  })
}

/** Omits NODE_OPTIONS and similar variables, which could load application hooks or start a debugger. */
function environment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !/^NODE_(?!PATH$)/.test(name))
  return { ...Object.fromEntries(kept), ELECTRON_RUN_AS_NODE: '1' }
}
