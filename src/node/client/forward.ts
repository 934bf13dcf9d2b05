/**
 * What happens to an operation of a client whose node goes away (N4 in ../README.md). It goes to the next node
 * if it certainly did not run, or if it may run twice. Otherwise the caller gets the error.
 */

import type { Peer } from '../../core/peers/peer.ts'
import { maxRuns } from '../../core/rpc/caller.ts'
import { CALL_VERB, PUBLISH_VERB, SUBSCRIBE_VERB } from '../../core/wire/built-in-verbs.ts'
import { type ErrorCode, type ErrorDetails, ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../api/messages.ts'
import type { InHandler } from '../operations.ts'
import { DEFAULT_SEND_TIMEOUT_MS, REQUEST_EFFORT, timesOf } from '../options.ts'
import type { Roaming } from './roaming.ts'

/** The longest pause before an operation that a closing node has refused is tried again. A move ends it. */
const AGAIN_MS = 100
/** The errors of operations whose node went away. */
const LOST: readonly ErrorCode[] = ['NOT_SENT', 'PEER_DOWN', 'PEER_RESTARTED', 'REJECTED']

/** What the repetition needs from its client. */
export interface Repeater {
  readonly roaming: Roaming
  now(): number
  /** Resolves after this time, or when the client moves or closes. */
  pause(ms: number): Promise<void>
}

export interface Repeatable {
  readonly kind: 'call' | 'send'
  readonly verb: string
  readonly options: CallOptions & InHandler
  /** Makes one try at the present node. */
  start(options: CallOptions): Promise<BodyValue>
}

export async function repeating(client: Repeater, operation: Repeatable): Promise<BodyValue> {
  const { roaming } = client
  const { kind, verb, options } = operation
  const startedAt = client.now()
  // How many nodes may have run it.
  let runs = 0
  for (let given = options; ; ) {
    const peer = roaming.current
    let error: ZmqnetError
    let isRefused: boolean
    try {
      const reply = await operation.start(given)
      const closed = closedAtNode(verb, reply)
      if (closed === undefined) return runs === 0 ? reply : honestAnswer(verb, reply, runs)
      error = closed
      isRefused = true
    } catch (cause) {
      if (!(cause instanceof ZmqnetError)) throw cause
      error = cause
      isRefused = false
    }
    if (isRefused) roaming.closes(peer)
    if (!didNotRun(error)) runs += 1
    const isLost = isRefused || (peer !== roaming.current && LOST.includes(error.code))
    if (!isLost || !mayGoOn(roaming, peer, operation) || !mayRunAgain(error, options, runs))
      throw honest(error, runs)
    if (peer === roaming.current) await client.pause(AGAIN_MS)
    const leftMs = deadlineOf(startedAt, operation) - client.now()
    if (leftMs <= 0) throw honest(error, runs)
    given = kind === 'send' ? { ...options, timeout: leftMs } : { ...options, deadline: leftMs }
  }
}

/** The error of a node that took an order, and closed before it had carried it out. */
function closedAtNode(verb: string, reply: BodyValue): ZmqnetError | undefined {
  if (verb !== CALL_VERB && verb !== PUBLISH_VERB && verb !== SUBSCRIBE_VERB) return undefined
  return reply?.error?.code === 'CLOSED' ? new ZmqnetError(reply.error) : undefined
}

/** An answer may hold an error, which must be as honest as one that is thrown. */
function honestAnswer(verb: string, reply: BodyValue, runs: number): BodyValue {
  if (verb === CALL_VERB && reply?.error !== undefined) throw honest(new ZmqnetError(reply.error), runs)
  return reply
}

function mayGoOn(roaming: Roaming, peer: Peer, { options }: Repeatable): boolean {
  // It is meant for this node, and for no other.
  if (options.onlyAt !== undefined) return false
  return peer !== roaming.current || (roaming.hasChoice && options.whenDown !== 'fail')
}

function mayRunAgain(error: ZmqnetError, options: CallOptions, runs: number): boolean {
  if (didNotRun(error)) return true
  const { idempotent, retries = REQUEST_EFFORT.retries } = options
  return error.outcome === 'unknown' && idempotent === true && runs < maxRuns(retries)
}

function didNotRun({ outcome }: ZmqnetError): boolean {
  return outcome === 'not-sent' || outcome === 'rejected'
}

function deadlineOf(startedAt: number, { kind, options }: Repeatable): number {
  if (kind === 'send') return startedAt + (options.timeout ?? DEFAULT_SEND_TIMEOUT_MS)
  return timesOf(startedAt, options, REQUEST_EFFORT).deadlineAt
}

/** The last node knows nothing of what an earlier one may have run. */
function honest(error: ZmqnetError, runs: number): ZmqnetError {
  if (runs === 0 || !didNotRun(error)) return error
  const message = `${error.message}; an earlier node may have run it`
  return changed(error, { message, outcome: 'unknown', safeToRetry: true })
}

/** A copy of an error with some other details. */
export function changed(error: ZmqnetError, details: Partial<ErrorDetails>): ZmqnetError {
  return new ZmqnetError({ ...error, message: error.message, cause: error.cause, ...details } as ErrorDetails)
}
