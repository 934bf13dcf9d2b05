/**
 * Which `Host` names may see the mesh. A web page can point its own name at 127.0.0.1, and then read a server
 * on loopback through the browser (DNS rebinding). It cannot change the name that the browser sends.
 */

import { isIP } from 'node:net'
import { invalid } from '../../node/host.ts'

export class AllowedHosts {
  readonly #names: ReadonlySet<string>

  /** Throws INVALID_ARGUMENT. */
  constructor(names: readonly string[] = []) {
    if (!Array.isArray(names) || !names.every((name) => typeof name === 'string' && nameOf(name) !== ''))
      throw invalid('"allowedHosts" is a list of host names without a scheme, such as ["mesh.example.org"]')
    this.#names = new Set(names.map(nameOf))
  }

  /** Why a server at `address` refuses a request with this header; undefined when it does not. */
  refusal(address: string, header: string | undefined): string | undefined {
    if (header === undefined || !isLoopback(address)) return undefined
    const name = nameOf(header)
    if (isIP(name) !== 0 || `.${name}`.endsWith('.localhost') || this.#names.has(name)) return undefined
    return (
      `This server is on loopback, and does not answer to the name "${name}". To allow it, add it to ` +
      '"allowedHosts" of serveHttp, or to --http-allow-host of zmqnet serve\n'
    )
  }
}

function isLoopback(address: string): boolean {
  return address === '::1' || /^(?:::ffff:)?127\./.test(address)
}

/** Without the port, brackets and a final dot. Empty when it is no host name. */
function nameOf(host: string): string {
  const [, ipv6, name] = /^(?:\[([\da-f:.]+)\]|([\w.-]+?)\.?)(?::\d*)?$/.exec(host.toLowerCase()) ?? []
  return ipv6 ?? name ?? ''
}
