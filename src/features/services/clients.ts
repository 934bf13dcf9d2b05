/**
 * Calls of clients. A client knows only its node, so this node makes the call, after it has checked whether
 * the client may use the verb. The handler sees the node in `context.from`, and the client in
 * `context.client`.
 */

import { foldName } from '../../base/text.ts'
import type { ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions, Receipt, Recipient, SendOptions } from '../../node/api/messages.ts'
import type { Client } from '../../node/api/node.ts'
import {
  answer,
  bodyAs,
  CALL_VERB,
  CLIENT_HEADER,
  type ClientHost,
  checkAllowed,
  checkVerb,
  DEFAULT_SEND_TIMEOUT_MS,
  type Host,
  type InHandler,
  type InnerContext,
  inUsersTerms,
  isName,
  REQUEST_EFFORT,
  RESERVED_PREFIX,
  type ReservedHandler,
  resultOf,
  SEND_VERB,
  timesOf,
} from '../../node/host.ts'
import type { Calls } from './calls.ts'
import type { Ordered } from './job.ts'
import type { Farm } from './map.ts'
import { ClientCall, ClientSend, Room } from './messages.ts'
import type { Capacity } from './pool.ts'

/** The time that is left for the answer to the client: a fifth of the call, but at most this. */
const WAY_BACK_MS = 200
/** Marks the calls of a `map`. */
const MAP_HEADER = 'zmqnet.map'

/** Makes the calls for the clients of this node. */
export function callForClients(host: Host, calls: Calls): void {
  const handler: ReservedHandler = async (order, context) => {
    const { verb, body, options: given } = bodyAs(ClientCall, order)
    const options = given as CallOptions & Recipient
    const answered = await answer(async () => {
      checkAllowed(host.name, verb, context)
      const headers = { ...context.headers, [CLIENT_HEADER]: context.from }
      return host.call(verb, body, {
        ...options,
        headers,
        deadline: timeFor(context),
        signal: context.signal,
      })
    })
    if (context.headers[MAP_HEADER] === undefined || 'error' in answered) return answered
    return { ...answered, room: Room.encode(calls.capacity(verb, options)) }
  }
  const send: ReservedHandler = (order, context) => {
    const { verb, body, options } = bodyAs(ClientSend, order)
    return answer(async () => {
      checkAllowed(host.name, verb, context)
      const headers = { ...context.headers, [CLIENT_HEADER]: context.from }
      return host.send(verb, body, { ...(options as Recipient), headers, timeout: timeFor(context) })
    })
  }
  host.handleReserved(CALL_VERB, handler, { forClients: true })
  host.handleReserved(SEND_VERB, send, { forClients: true })
}

function timeFor({ remainingMs }: InnerContext): number {
  return Math.max(1, remainingMs - Math.min(WAY_BACK_MS, remainingMs / 5))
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
    call: (verb, body, options) => askNode(direct, { verb, body, options }),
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
    if (options.to !== client.node) return askNode(direct, { verb, body, options })
    return !client.isNamed && isName(client.node)
      ? callOwnNode(client, { verb, body, options })
      : direct(verb, body, options)
  }
}

/** When the client has another node before this one has run the call, the next node makes the call. */
async function callOwnNode(client: ClientHost, { verb, body, options }: Ordered): Promise<BodyValue> {
  const { now: startedAt, node } = client
  try {
    return await client.call(verb, body, { ...options, onlyAt: node } as CallOptions & InHandler)
  } catch (error) {
    if (client.node === node || !hasNotRun(error)) throw error
    const deadline = timesOf(startedAt, options, REQUEST_EFFORT).deadlineAt - client.now
    if (deadline <= 0) throw error
    return askNode(client.call, { verb, body, options: { ...options, deadline } })
  }
}

async function askNode(direct: Client['call'], { verb, body, options }: Ordered): Promise<BodyValue> {
  checkVerb(`call ${JSON.stringify(verb)}`, verb)
  const answered = await direct(CALL_VERB, ClientCall.encode({ verb, options, body }), options).catch(
    (error) => {
      inUsersTerms(error, CALL_VERB, `call "${verb}"`)
      throw error
    },
  )
  return resultOf(answered)
}

/** The method `send` of a client. Its node passes on what is meant for another member. */
export function sendThrough(client: ClientHost): Client['send'] {
  return async (verb, body, options) => {
    if (options?.to === undefined) return client.send(verb, body, options)
    const to = foldName(options.to)
    let { timeout = DEFAULT_SEND_TIMEOUT_MS } = options
    // Before the first answer, the node of a client is known only by its address.
    if (to === client.node || !isName(client.node)) {
      const dueAt = client.now + timeout
      try {
        return await client.send(verb, body, { ...options, onlyAt: to } as SendOptions & InHandler)
      } catch (error) {
        timeout = dueAt - client.now
        if (to === client.node || !hasNotRun(error) || timeout <= 0) throw error
      }
    }
    checkVerb(`send ${JSON.stringify(verb)}`, verb)
    const order = ClientSend.encode({ verb, options, body })
    const answered = await client
      .call(SEND_VERB, order, { ...options, timeout, deadline: timeout })
      .catch((error) => {
        inUsersTerms(error, SEND_VERB, `send "${verb}"`)
        throw error
      })
    return resultOf<Receipt>(answered)
  }
}

function hasNotRun(error: unknown): boolean {
  const { code, outcome } = error as ZmqnetError
  return (code === 'NOT_SENT' && outcome === 'not-sent') || (code === 'REJECTED' && outcome === 'rejected')
}
