/**
 * Lets a node call itself by connecting its RPC caller directly to its responder. A local call therefore has
 * the same limits, deadlines and outcomes as a remote one, and each side gets its own copy of the body.
 */

import type { ConnectionId } from '../base/ids.ts'
import type { Quota } from '../base/quota.ts'
import type { Identity } from './peers/identity.ts'
import type { RpcCaller } from './rpc/caller.ts'
import { OperationTable } from './rpc/operation-table.ts'
import type { PeerOperations, PendingRequest } from './rpc/pending-request.ts'
import type { RemoteCaller, RpcResponder } from './rpc/responder.ts'
import type { Body, Message } from './wire/messages.ts'

/** A connection ID that no transport uses. */
export const LOOPBACK = -1 as ConnectionId

/** The components that a loopback connects. */
export interface LoopbackEnds {
  readonly caller: RpcCaller
  readonly quota: Quota
  readonly responder: RpcResponder
  /** The responder's state for this node as a caller. */
  readonly remote: RemoteCaller
}

export class Loopback {
  /** This node's requests to itself. */
  readonly operations: PeerOperations
  readonly #ends: LoopbackEnds

  constructor({ name, incarnation }: Identity, ends: LoopbackEnds) {
    this.#ends = ends
    this.operations = new OperationTable<PendingRequest>(name, LOOPBACK, ends.quota)
    this.operations.session = { incarnation, window: 1 }
    this.operations.mayRestart = false
    // The local node must never count as unresponsive.
    this.operations.heardAt = Number.POSITIVE_INFINITY
    ends.remote.connection = LOOPBACK
    ends.remote.isSelf = true
  }

  get remote(): RemoteCaller {
    return this.#ends.remote
  }

  receive(now: number, message: Message): void {
    const { caller, responder, remote } = this.#ends
    switch (message.kind) {
      case 'request':
      case 'send':
        responder.receive(now, remote, withCopy(message))
        responder.confirm(remote)
        return
      case 'cancel':
        responder.cancel(remote, message.sequence)
        return
      case 'reply':
        caller.receive(now, this.operations, withCopy(message))
        return
      case 'reject':
        caller.receive(now, this.operations, message)
        return
      case 'ack':
        caller.acknowledged(now, this.operations, message)
        return
      default:
    }
  }

  close(now: number): void {
    this.#ends.responder.abortAll([this.#ends.remote])
    this.#ends.caller.close(now, this.operations)
  }
}

/** Copies the body: the sender may reuse it for a retry or other peers, and the receiver may modify it. */
function withCopy<M extends { readonly body: Body }>(message: M): M {
  const { type, bytes } = message.body
  return type === 'none' ? message : { ...message, body: { type, bytes: Buffer.from(bytes) } }
}
