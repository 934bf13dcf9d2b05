/**
 * Calls of clients. A client knows only its node, so this node makes the call, after it has checked whether
 * the client may use the verb. The handler sees the node in `context.from`, and the client in
 * `context.client`.
 */

import type { ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions, Recipient } from '../../node/api/messages.ts'
import type { Client } from '../../node/api/node.ts'
import {
  type Answer,
  answer,
  bodyAs,
  CALL_VERB,
  CLIENT_HEADER,
  type ClientHost,
  checkAllowed,
  checkVerb,
  type Host,
  inUsersTerms,
  REQUEST_EFFORT,
  RESERVED_PREFIX,
  type ReservedHandler,
  resultOf,
  timesOf,
} from '../../node/host.ts'
import type { Calls } from './calls.ts'
import type { Ordered } from './job.ts'
import type { Farm } from './map.ts'
import { ClientCall, Room } from './messages.ts'
import type { Capacity } from './pool.ts'

/** The time that is left for the answer to the client: a fifth of the call, but at most this. */
const WAY_BACK_MS = 200
/** The pause before a call goes again to a node that was closing. */
const AGAIN_MS = 100
/** Marks the calls of a `map`. */
const MAP_HEADER = 'zmqnet.map'

/** Makes the calls for the clients of this node. */
export function callForClients(host: Host, calls: Calls): void {
  const handler: ReservedHandler = async (order, context) => {
    const { verb, body, options: given } = bodyAs(ClientCall, order)
    const options = given as CallOptions & Recipient
    const answered = await answer(async () => {
      const { from, remainingMs, signal } = context
      checkAllowed(host.name, verb, context)
      const deadline = Math.max(1, remainingMs - Math.min(WAY_BACK_MS, remainingMs / 5))
      const headers = { ...context.headers, [CLIENT_HEADER]: from }
      return host.call(verb, body, { ...options, headers, deadline, signal })
    })
    if (context.headers[MAP_HEADER] === undefined || 'error' in answered) return answered
    return { ...answered, room: Room.encode(calls.capacity(verb, options)) }
  }
  host.handleReserved(CALL_VERB, handler, { forClients: true })
}

/** For one `map` of a client. It learns the capacity of the members with each answer. */
export function farmThrough(client: ClientHost): Farm {
  let room: Capacity = { providers: 1, places: 1 }
  const direct: Client['call'] = async (verb, body, options) => {
    const answered = await client.call(verb, body, {
      ...options,
      headers: { ...options?.headers, [MAP_HEADER]: '' },
    })
    if (!('error' in answered))
      room = Room.decode(answered.room) ?? { providers: 1, places: Number.POSITIVE_INFINITY }
    return answered
  }
  return {
    clock: client,
    readsAhead: false,
    capacity: () => room,
    call: (verb, body, options) => askNode(client, direct, { verb, body, options }),
  }
}

/**
 * The method `call` of a client. A call to the node itself goes there directly. This function is not async,
 * so that such a call makes no second promise.
 */
export function callThrough(client: ClientHost): Client['call'] {
  const direct = client.call
  return (verb, body, options = {}) => {
    if (String(verb).startsWith(RESERVED_PREFIX)) return direct(verb, body, options)
    if (options.to !== client.node) return askNode(client, direct, { verb, body, options })
    return client.onLeave ? callOwnNode(client, { verb, body, options }) : direct(verb, body, options)
  }
}

/** When the client moves on before its node got the call, the next node makes the call. */
async function callOwnNode(client: ClientHost, { verb, body, options }: Ordered): Promise<BodyValue> {
  const { now: startedAt, node } = client
  try {
    return await client.call(verb, body, options)
  } catch (cause) {
    const { code, outcome } = cause as ZmqnetError
    if (code !== 'NOT_SENT' || outcome !== 'not-sent' || client.node === node) throw cause
    const deadline = timesOf(startedAt, options, REQUEST_EFFORT).deadlineAt - client.now
    // Before the first answer, the node of a client is known only by its address.
    if (deadline <= AGAIN_MS || node.includes(':')) throw cause
    return askNode(client, client.call, { verb, body, options: { ...options, deadline } })
  }
}

/** A node that closes rejects the order. It is given again, to its successor or to another member. */
async function askNode(
  client: ClientHost,
  direct: Client['call'],
  { verb, body, options }: Ordered,
): Promise<BodyValue> {
  checkVerb(`call ${JSON.stringify(verb)}`, verb)
  const order = ClientCall.encode({ verb, options, body })
  const startedAt = client.now
  for (let given = options; ; ) {
    let answered: Answer<BodyValue>
    try {
      answered = await direct(CALL_VERB, order, given)
    } catch (cause) {
      const error = cause as ZmqnetError
      inUsersTerms(error, CALL_VERB, `call "${verb}"`)
      if (error.code !== 'REJECTED' || error.outcome !== 'rejected' || options.whenDown === 'fail')
        throw error
      const deadline = timesOf(startedAt, options, REQUEST_EFFORT).deadlineAt - client.now - AGAIN_MS
      if (deadline <= AGAIN_MS) throw error
      await client.pause(AGAIN_MS)
      given = { ...options, deadline }
      continue
    }
    return resultOf(answered)
  }
}
