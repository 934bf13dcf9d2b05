/**
 * Starts one request per peer for a broadcast, and records each outcome in a BroadcastCollector.
 */

import { unreachable } from '../base/assert.ts'
import { BroadcastCollector, type Missing, type StopRule } from './broadcast.ts'
import type { ProtocolCore } from './core.ts'
import type { Failure, OutgoingRequest, PendingRequest } from './rpc/pending-request.ts'
import { isUsersVerb } from './wire/built-in-verbs.ts'
import type { Body } from './wire/messages.ts'

/** The request to send to each peer, and the condition that ends the broadcast. */
export interface BroadcastRequest {
  readonly request: Pick<
    OutgoingRequest,
    'lastsUntilDeadline' | 'verb' | 'headers' | 'body' | 'timeoutMs' | 'retries' | 'deadlineAt'
  >
  /** Names of the target peers. Default: all that have not left and, for a user verb, are not closing. */
  readonly to?: readonly string[] | undefined
  readonly until: StopRule
  /** True if the node may still meet members. The caller must then call `extend` for them, and `seal`. */
  readonly isOpen?: boolean
  /** Returns a clause for the result if this process itself has used up the time. */
  readonly describeOwnDelay?: (now: number) => string | undefined
  /** Called exactly once, possibly before `startBroadcast` returns. */
  readonly onOver: (now: number, broadcast: BroadcastCollector) => void
}

export interface RunningBroadcast {
  readonly broadcast: BroadcastCollector
  /** One request for each peer so far. To cancel the broadcast, cancel these, and seal it. */
  readonly requests: readonly PendingRequest[]
  /** Sends the request to a member that the node has just met. */
  extend(now: number, name: string): void
  /** Expects no further peers. With a problem, only a number as the stop rule can still be met. */
  seal(now: number, problem?: string): void
}

export function startBroadcast(
  now: number,
  core: ProtocolCore,
  { request, to, until, onOver, describeOwnDelay, isOpen }: BroadcastRequest,
): RunningBroadcast {
  const isClosing = (name: string): boolean => core.isClosing(name) && isUsersVerb(request.verb)
  const peers = [...core.peers.values()].filter(
    ({ name, liveness }) => to?.includes(name) ?? (liveness.state !== 'left' && !isClosing(name)),
  )
  const names = new Set(peers.map(({ name }) => name))
  const broadcast = new BroadcastCollector(now, names, until, isOpen)
  const addOutdated = (): void => {
    if (to !== undefined || !isUsersVerb(request.verb)) return
    for (const { name, text } of core.mesh?.membership.outdated ?? [])
      if (!names.has(name)) broadcast.addMissing({ peer: name, reason: 'refused', text })
  }
  if (!isOpen) addOutdated()
  const outgoing: OutgoingRequest = {
    kind: 'broadcast',
    verb: request.verb,
    headers: request.headers,
    body: request.body,
    timeoutMs: request.timeoutMs,
    retries: request.retries,
    deadlineAt: request.deadlineAt,
    idempotent: false,
    lastsUntilDeadline: request.lastsUntilDeadline,
    whenDown: 'fail',
    settle(outcome) {
      const { peer, session } = outcome.operation.to
      const isOver =
        outcome.kind === 'done'
          ? broadcast.ack(outcome.now, peer, outcome.body as Body)
          : broadcast.miss({
              peer,
              ...missingBecause(
                outcome.failure,
                outcome.operation.sentTo !== undefined,
                session && describeOwnDelay?.(outcome.now),
              ),
            })
      if (isOver) onOver(outcome.now, broadcast)
    },
  }
  if (broadcast.isOver) onOver(now, broadcast)
  const { caller } = core.outbound
  const requests = peers.map(({ operations }) => caller.start(now, operations, outgoing))
  const extend = (at: number, name: string): void => {
    const peer = core.peers.get(name)
    if (peer === undefined || names.has(name) || isClosing(name)) return
    names.add(name)
    broadcast.add(name)
    requests.push(caller.start(at, peer.operations, outgoing))
  }
  const seal = (at: number, problem?: string): void => {
    if (broadcast.isOpen) addOutdated()
    if (broadcast.seal(problem)) onOver(at, broadcast)
  }
  return { broadcast, requests, extend, seal }
}

/** Maps a request failure to the reason and human-readable text in a broadcast result. */
export function missingBecause(
  failure: Failure,
  wasReached = false,
  ownDelay?: string,
): Omit<Missing, 'peer'> {
  switch (failure.kind) {
    case 'not-sent':
    case 'congested':
      if (ownDelay) return { reason: 'not-sent', text: `Not sent in time; ${ownDelay}` }
      if (wasReached) return { reason: 'not-sent', text: 'The whole body did not get there in time' }
      return { reason: 'not-sent', text: 'It could not be reached in time' }
    case 'full':
      return { reason: 'not-sent', text: 'Too much waits for it already' }
    case 'timeout':
      if (ownDelay) return { reason: 'timeout', text: `No answer was read in time; ${ownDelay}` }
      return { reason: 'timeout', text: 'It did not answer in time' }
    case 'down':
      return { reason: 'dead', text: failure.absence.text }
    case 'restarted':
      return { reason: 'dead', text: 'It restarted before it answered' }
    case 'aborted':
      return { reason: 'not-awaited', text: 'The caller aborted' }
    case 'closed':
      return { reason: 'not-awaited', text: 'The node closed' }
    case 'rejected':
      return { reason: 'refused', text: failure.reject.text }
    default:
      return unreachable(failure)
  }
}
