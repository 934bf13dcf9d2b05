/**
 * A cluster of processes: starts the members of a peers file that belong to this machine, watches them, and
 * stops them together. `zmqnet cluster` and `npm start` share it. This file prints nothing; it tells its
 * listener what happens.
 */

import { statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { isOwnAddress } from '../../config/own-addresses.ts'
import { type ConnectOptions, connect, type LoadedPeers, loadPeers } from '../../index.ts'
import { EXIT } from '../shared/exit-code.ts'
import { type Exit, NodeProcess, type ProcessListener } from './node-process.ts'

/** How long one step may take, such as the start of a process. A small device needs tens of seconds. */
export const STEP_TIMEOUT_MS = 90_000
/** The exit code when a signal came before the work was done. */
export const STOPPED = 130
const POLL_EVERY_MS = 50
const STATUS_TIMEOUT_MS = 3000
const IN_USE_HINT =
  'Is this cluster running in another terminal? Stop it there, or change the ports in the peers file.'
const SECURE_HINT =
  'For secure nodes, give cluster a client invitation with --invite, and put their keys in the peers file.'

/** The cluster did not come up. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError'
  readonly exitCode: number

  constructor(message: string, exitCode: number) {
    super(message)
    this.exitCode = exitCode
  }
}

/** A peers file, and the names in it that belong to this machine. */
export interface ClusterPlan {
  readonly path: string
  readonly peers: LoadedPeers
  readonly names: readonly string[]
}

/** Reads a peers file. Throws a ClusterError if it is invalid, or has no node for this machine. */
export async function planCluster(path: string): Promise<ClusterPlan> {
  // Bun and Deno lack node:sea, so it cannot be imported.
  if (process.getBuiltinModule?.('node:sea')?.isSea?.())
    throw new ClusterError('A single executable cannot start nodes; run the command with Node.js', EXIT.usage)
  let peers: LoadedPeers
  try {
    peers = loadPeers(path)
    if (
      /^\/(?:dev\/(?:fd|stdin)|proc\/self)\b/.test(path) ||
      statSync(path, { throwIfNoEntry: false })?.isFIFO()
    )
      throw new Error(
        `Each node reads the peers file itself, but "${path}" is open only here; save it as a file`,
      )
  } catch (error) {
    throw new ClusterError((error as Error).message, EXIT.usage)
  }
  const isOwn = await Promise.all(peers.peers.map(({ address }) => isOwnAddress(address, STEP_TIMEOUT_MS)))
  const names = peers.peers.filter((_, index) => isOwn[index]).map(({ name }) => name)
  if (names.length > 0) return { path, peers, names }
  throw new ClusterError(`No node in the peers file "${path}" has an address of this machine`, EXIT.usage)
}

export function serveArguments(plan: ClusterPlan, name: string, more: readonly string[]): readonly string[] {
  return ['--peers', plan.path, 'serve', '--name', name, '--json', ...more]
}

export class Cluster {
  readonly members: readonly NodeProcess[]
  /** Resolves when all members have ended. */
  readonly ended: Promise<readonly Exit[]>
  /** True once `stop` or `kill` was called. */
  isStopping = false
  readonly #peers: LoadedPeers

  /** Starts the processes. `command` is the file of the program, and further arguments for each `serve`. */
  constructor(plan: ClusterPlan, command: readonly [string, ...string[]], listener: ProcessListener) {
    const [program, ...more] = command
    this.#peers = plan.peers
    this.members = plan.names.map(
      (name) => new NodeProcess(name, [program, ...serveArguments(plan, name, more)], listener),
    )
    this.ended = Promise.all(this.members.map((member) => member.exited))
  }

  /** Resolves when every member listens. Otherwise stops all, and throws a ClusterError. */
  async listening(): Promise<void> {
    const all = await before(Promise.all(this.members.map((member) => member.listening)), STEP_TIMEOUT_MS)
    if (all?.every(Boolean)) return
    const late = this.members.filter((member) => member.address === undefined)
    const lost = late.filter((member) => member.exit !== undefined)
    const wasStopped = this.isStopping
    // After the stop, the reason of a slow member would be that stop.
    const reasons = (lost.length > 0 ? lost : late).map((member) =>
      member.exit === undefined ? tooSlow(`${member.name} does not listen`) : member.explain(member.exit),
    )
    await this.stop()
    if (wasStopped) throw new ClusterError('Stopped while it was starting', STOPPED)
    if (reasons.some((reason) => reason.includes('in use'))) reasons.push(IN_USE_HINT)
    if (lost.length === 0) throw new ClusterError(reasons.join('\n'), EXIT.unreachable)
    const isUsage = lost.some((member) => member.exit?.code === EXIT.usage)
    throw new ClusterError(reasons.join('\n'), isUsage ? EXIT.usage : EXIT.unexpected)
  }

  /** Resolves when each member sees all others alive. Throws a ClusterError after `timeoutMs`. */
  async ready(timeoutMs: number, options: ConnectOptions = {}): Promise<void> {
    const deadline = AbortSignal.timeout(timeoutMs)
    const views = await Promise.all(this.members.map((member) => this.#missing(member, deadline, options)))
    if (this.isStopping) throw new ClusterError('Stopped before all nodes saw each other', STOPPED)
    const problems = views.filter((view) => view !== undefined)
    if (problems.some((problem) => problem.includes('no handshake'))) problems.push(SECURE_HINT)
    if (problems.length > 0) throw new ClusterError(problems.join('\n'), EXIT.unreachable)
  }

  /** Returns what a member still lacks at the deadline, or undefined as soon as it sees all others. */
  async #missing(member: NodeProcess, deadline: AbortSignal, options: ConnectOptions) {
    const { name } = member
    const client = await connect(name, { ...options, peers: this.#peers }).catch((error: Error) => {
      throw new ClusterError(error.message, EXIT.usage)
    })
    let missing = `${name} does not answer`
    try {
      while (!deadline.aborted && !this.isStopping) {
        try {
          const { peers } = await client.status({ timeout: STATUS_TIMEOUT_MS, retries: 0 })
          const away = peers.filter((peer) => peer.state !== 'alive' || peer.link !== 'open')
          if (away.length === 0) return undefined
          missing = `${name} does not see ${away.map((peer) => peer.name).join(', ')} alive`
        } catch (error) {
          missing = `${name} does not answer: ${(error as Error).message}`
          if (member.exit !== undefined) return member.explain(member.exit)
        }
        await sleep(POLL_EVERY_MS)
      }
      return missing
    } finally {
      await client.close({ drain: 0 })
    }
  }

  /** Asks all members to end, waits for them, and kills those that do not. */
  async stop(): Promise<void> {
    if (!this.isStopping) for (const member of this.members) member.stop()
    this.isStopping = true
    if ((await before(this.ended, STEP_TIMEOUT_MS)) === undefined) this.kill()
    await this.ended
  }

  kill(): void {
    this.isStopping = true
    for (const member of this.members) member.kill()
  }
}

/** The message for a step that has used up its time. `problem` says what has not happened. */
export function tooSlow(problem: string): string {
  return `${problem} after ${STEP_TIMEOUT_MS / 1000} s. Is this machine very slow or busy?`
}

/** Returns the value of the promise, or undefined when the time is over. */
export async function before<T>(promise: Promise<T>, timeoutMs: number): Promise<T | undefined> {
  const timer = new AbortController()
  const late = sleep(timeoutMs, undefined, { signal: timer.signal }).catch(() => undefined)
  try {
    return await Promise.race([promise, late])
  } finally {
    timer.abort()
  }
}
