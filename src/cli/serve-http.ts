/**
 * The HTTP server of `zmqnet serve`. It listens before the node starts, so that probes get an answer.
 */

import type { Node } from '../index.ts'
import { UsageError } from './faults.ts'
import { type Context, given, TEXT, TEXTS } from './options.ts'

export const httpOptions = {
  http: {
    ...TEXT,
    coerce: httpAddressOf,
    describe: 'Where to serve health, metrics and a live page of the mesh: 127.0.0.1:9100, or only a port',
  },
  'http-allow-host': {
    ...TEXTS,
    describe: 'A host name under which the live page on loopback is shown, as by a proxy; may be repeated',
  },
} as const

/** Listens, if --http is given. The function that it returns adds the pages of a node, and gives the URL. */
export async function openHttp({
  values,
}: Context<typeof httpOptions>): Promise<((node: Node) => Promise<string>) | undefined> {
  if (values.http === undefined && values['http-allow-host'] !== undefined)
    throw new UsageError('--http-allow-host needs --http, such as --http 9100')
  if (values.http === undefined) return undefined
  const { answerWhileStarting, listenHttp } = await import('../integrations/http/listen.ts')
  const { serveHttp } = await import('../integrations/http/server.ts')
  const server = await listenHttp(values.http)
  const started = answerWhileStarting(server)
  return async (node) => {
    started()
    return (await serveHttp(node, server, given({ allowedHosts: values['http-allow-host'] }))).url
  }
}

/** Reads "host:port", or a port of this machine. */
function httpAddressOf(text: string): { readonly host: string; readonly port: number } {
  const [, host = '127.0.0.1', port] = /^(?:\[?([^[\]]+)\]?:)?(\d{1,5})$/.exec(text) ?? []
  if (port === undefined || Number(port) > 65_535)
    throw new RangeError(`"${text}" is not an address such as 127.0.0.1:9100`)
  return { host, port: Number(port) }
}
