/** Observes the store requests that a node sends to serving members, its clients' included. */

import { SERVE_VERB } from '../../src/features/store/protocol/messages.ts'
import { unpackRequest } from '../../src/features/store/protocol/wire.ts'
import { hostOf } from '../../src/node/host.ts'

/** `around` gets the kind, the request and a function that sends it, and returns the answer. */
export function interceptStore(node, around): void {
  const host = hostOf(node)
  const { call } = host
  const intercepted = (verb, body, ...rest) => {
    const send = () => call(verb, body, ...rest)
    if (verb !== SERVE_VERB) return send()
    const { kind, request } = unpackRequest(body)
    return around(kind, request, send)
  }
  Object.assign(host, { call: intercepted })
}

/** A list that gets each request, as `{ kind, ...request }`. */
export function recordStore(node) {
  const requests = []
  interceptStore(node, (kind, request, send) => {
    requests.push({ kind, ...request })
    return send()
  })
  return requests
}
