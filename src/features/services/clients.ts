/**
 * Calls of clients. A client knows only its node, so this node makes the call, after it has checked whether
 * the client may use the verb. The handler sees the node in `context.from`, and the client in
 * `context.client`.
 */

import { ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions, Recipient } from '../../node/api/messages.ts'
import type { Client } from '../../node/api/node.ts'
import {
  answer,
  bodyAs,
  CALL_VERB,
  CLIENT_HEADER,
  type ClientHost,
  checkVerb,
  type Host,
  RESERVED_PREFIX,
  resultOf,
} from '../../node/host.ts'
import { ClientCall } from './messages.ts'

/** The time that is left for the answer to the client: a fifth of the call, but at most this. */
const WAY_BACK_MS = 200

/** Makes the calls for the clients of this node. */
export function callForClients(host: Host): void {
  host.handleReserved(
    CALL_VERB,
    (order, context) =>
      answer(async () => {
        const { verb, options, body } = bodyAs(ClientCall, order)
        const { from, remainingMs, signal } = context
        const isReserved = String(verb).startsWith(RESERVED_PREFIX)
        if (isReserved || !context.allows(verb)) {
          const help = isReserved ? '' : `; to permit it, invite it again with "${verb}" in --allow`
          const message = `Cannot call "${verb}": "${host.name}" does not allow it to "${from}"${help}`
          throw new ZmqnetError({ code: 'NOT_ALLOWED', outcome: 'rejected', message })
        }
        const deadline = Math.max(1, remainingMs - Math.min(WAY_BACK_MS, remainingMs / 5))
        const headers = { ...context.headers, [CLIENT_HEADER]: from }
        return host.call(verb, body, { ...(options as CallOptions & Recipient), headers, deadline, signal })
      }),
    { forClients: true },
  )
}

/**
 * The method `call` of a client. A call to the node itself goes there directly. This function is not async,
 * so that such a call makes no second promise.
 */
export function callThrough(client: ClientHost): Client['call'] {
  const direct = client.call
  return (verb, body, options = {}) => {
    const isDirect = options.to === client.node || String(verb).startsWith(RESERVED_PREFIX)
    return isDirect ? direct(verb, body, options) : askNode(direct, verb, body, options)
  }
}

async function askNode(
  direct: Client['call'],
  verb: string,
  body: BodyValue,
  options: CallOptions & Partial<Recipient>,
): Promise<BodyValue> {
  checkVerb(`call ${JSON.stringify(verb)}`, verb)
  const order = ClientCall.encode({ verb, options, body })
  const answered = await direct(CALL_VERB, order, options).catch((error: Error) => {
    // The user does not know our verb.
    error.message = error.message.replace(CALL_VERB, verb)
    throw error
  })
  return resultOf(answered)
}
