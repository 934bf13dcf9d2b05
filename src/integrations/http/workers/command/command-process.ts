/**
 * One invocation of a `handleCommand` command, including its descendant processes.
 *
 * The command leads its own process group. One signal therefore reaches its children too, and Ctrl-C in the
 * terminal reaches only the node, which lets the command finish.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync } from 'node:fs'
import { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { interrupted } from '../../../../node/facades/calls.ts'
import { HAS_GROUPS, ProcessGroup } from '../../../process-group.ts'
import { failure } from '../worker.ts'
import { openPipes, type Pipes } from './pipes.ts'
import { type Program, spawnArguments } from './program.ts'

/** Size of the stderr tail included in an error. A handler's error message is limited to 1 KiB. */
const STDERR_BYTES = 700
/** Maximum wait for stderr to close after a failure, since a background child may hold it open. */
const STDERR_WAIT_MS = 200
/** Exit codes of a shell whose command received SIGKILL or SIGTERM. */
const KILLED_CODES = [128 + 9, 128 + 15]

export interface Launch extends Program {
  readonly cwd: string | undefined
  readonly env: NodeJS.ProcessEnv
  readonly graceMs: number
}

/** The parent's ends of a command's standard streams. */
interface Streams {
  readonly stdin: Socket
  readonly stdout: Socket
  readonly stderr: Socket
}

/** Resolves once the command has spawned. Without `pipes`, it uses Node.js's default socket pairs. */
async function spawnCommand(launch: Launch, pipes: Pipes | undefined): Promise<[ChildProcess, Streams]> {
  const { cwd, env } = launch
  const childEnds = pipes && [pipes[0].read, pipes[1].write, pipes[2].write]
  const parentEnds = pipes && {
    stdin: new Socket({ fd: pipes[0].write, readable: false }),
    stdout: new Socket({ fd: pipes[1].read, writable: false }),
    stderr: new Socket({ fd: pipes[2].read, writable: false }),
  }
  try {
    const stdio = childEnds ?? 'pipe'
    const [file, args, options] = await spawnArguments(launch)
    const child = spawn(file, args, { ...options, cwd, env, stdio, detached: HAS_GROUPS, windowsHide: true })
    await new Promise((resolve, reject) => child.once('spawn', resolve).on('error', reject))
    return [child, parentEnds ?? (child as unknown as Streams)]
  } catch (error) {
    for (const stream of Object.values(parentEnds ?? {})) stream.destroy()
    throw error
  } finally {
    for (const descriptor of childEnds ?? []) closeSync(descriptor)
  }
}

export class CommandProcess {
  readonly #launch: Launch
  readonly #group: ProcessGroup
  readonly #streams: Streams
  readonly #onOutput: () => void
  /** Resolves when the command has exited, with an error if it failed. */
  readonly #ended: Promise<Error | undefined>
  #stderr = Buffer.alloc(0)
  #isFinished = false
  #stopping: Promise<void> | undefined
  #stopReason: unknown

  /** Resolves once the command has spawned. `onOutput` is called for each chunk of stdout or stderr. */
  static async start(launch: Launch, onOutput: () => void): Promise<CommandProcess> {
    const pipes = await openPipes()
    try {
      return new CommandProcess(launch, await spawnCommand(launch, pipes), onOutput)
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      const why = code === 'ENOENT' ? 'it does not exist, or its interpreter or folder does not' : message
      throw failure(`Cannot start "${launch.program}": ${why}`, { code })
    }
  }

  private constructor(launch: Launch, [child, streams]: [ChildProcess, Streams], onOutput: () => void) {
    this.#onOutput = onOutput
    this.#launch = launch
    this.#group = new ProcessGroup(child)
    this.#streams = streams
    const { stdin, stderr } = streams
    // Ignore write errors, because a command need not read its input.
    stdin.on('error', () => {})
    stderr.on('data', (bytes: Buffer) => {
      if (!this.#isFinished) onOutput()
      this.#stderr = Buffer.concat([this.#stderr, bytes.subarray(-STDERR_BYTES)]).subarray(-STDERR_BYTES)
    })
    this.#ended = new Promise((resolve) => {
      child.once('exit', (...ending) => {
        // Report taskkill as SIGKILL. Its exit code 1 would otherwise look like the command's own failure.
        const [code, signal] = this.#group.treeKill === undefined ? ending : [null, 'SIGKILL' as const]
        stdin.destroy()
        if (code === 0) return resolve(undefined)
        // Stop a killed command's children, which would hold stdout open for a reply that is discarded.
        if (code === null && this.#stopping === undefined) this.#group.signal('SIGTERM')
        const fail = (): void => {
          clearTimeout(timer)
          resolve(this.#failure(code, signal))
        }
        // If this process was stalled, setImmediate lets the rest of stderr be read first.
        const timer = setTimeout(() => setImmediate(fail), STDERR_WAIT_MS)
        if (stderr.closed) fail()
        else stderr.once('close', fail)
      })
    })
  }

  get stdin(): Writable {
    return this.#streams.stdin
  }

  /** Yields stdout as it is written. Completes normally only if the command exits with code 0. */
  async *output(): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of this.#streams.stdout.iterator({ destroyOnReturn: false })) {
        this.#onOutput()
        yield chunk
      }
    } catch (error) {
      throw this.#stopReason ?? error
    }
    const error = await this.#ended
    // After a failure, `stop` also ends the children. After success they may keep running and use stderr.
    this.#isFinished = error === undefined || this.#streams.stderr.readableEnded
    this.#streams.stderr.unref()
    if (this.#stopReason !== undefined || error !== undefined) throw this.#stopReason ?? error
  }

  /** Sends SIGTERM to what still runs, then SIGKILL after the grace period. `output` throws `reason`. */
  stop(reason?: unknown): Promise<void> {
    this.#stopReason ??= reason
    this.#stopping ??= this.#isFinished ? Promise.resolve() : this.#stop()
    return this.#stopping
  }

  /** Kills the command immediately. Called on process exit, or when the node's `close()` is aborted. */
  kill(): void {
    this.#group.killSync()
  }

  async #stop(): Promise<void> {
    const { stdin, stdout, stderr } = this.#streams
    await this.#group.stop(this.#launch.graceMs)
    // Close the pipes last, or the command would mistake a truncated upload for a complete one.
    for (const pipe of [stdin, stdout, stderr]) pipe.destroy()
  }

  #failure(code: number | null, signal: NodeJS.Signals | null): Error {
    const how = code === null ? `was ended by ${signal}` : `exited with ${code}`
    const stderr = this.#stderr.toString().trim()
    const error = failure(`"${this.#launch.program}" ${how}${stderr && `: ${stderr}`}`, {
      code: code ?? signal,
    })
    return code === null || KILLED_CODES.includes(code) ? interrupted(error) : error
  }
}
