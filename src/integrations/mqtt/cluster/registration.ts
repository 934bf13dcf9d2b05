/**
 * A node's verbs outlive its endpoint, so each verb delegates to the current endpoint.
 */

import { invalid } from '../../../node/facades/checks.ts'
import type { Host, ReservedHandler } from '../../../node/host.ts'

/** A registered symbol, because the CLI and the library each have a copy of this module. */
const HANDLERS = Symbol.for('zmqnet.mqtt')

type EndpointHost = Host & { [HANDLERS]?: Map<string, ReservedHandler | undefined> }

/** Returns an unregister function, after which `vacant` handles calls. Throws if the node has an endpoint. */
export function registerEndpoint(
  host: EndpointHost,
  verb: string,
  handlers: { readonly seated: ReservedHandler; readonly vacant: ReservedHandler },
): () => void {
  host[HANDLERS] ??= new Map()
  const byVerb = host[HANDLERS]
  if (byVerb.get(verb) !== undefined)
    throw invalid('Cannot serve MQTT: this node has an endpoint already; give that several URLs in "listen"')
  const { seated, vacant } = handlers
  if (!byVerb.has(verb)) host.handleReserved(verb, (...given) => (byVerb.get(verb) ?? vacant)(...given))
  byVerb.set(verb, seated)
  return () => void byVerb.set(verb, undefined)
}
