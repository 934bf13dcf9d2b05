/**
 * The host names and forwarded addresses of a simulated network. Only zmqnet's own tests fill it, to model
 * DNS, load balancers, published ports and machines with several addresses. While it is empty, each host is
 * addressed by its own name. Lookups take no time and are not cached.
 */

import type { Random } from '../../base/random.ts'

export class AddressBook {
  /** The IP addresses of each host name. A name with an empty list does not exist. */
  readonly names = new Map<string, readonly string[]>()
  /** The endpoints of hosts to which an endpoint forwards. Each new connection goes to one of them. */
  readonly forwards = new Map<string, readonly string[]>()

  lookUp(name: string): readonly string[] | Error {
    const addresses = this.names.get(name) ?? [name]
    return addresses.length > 0 ? addresses : new Error(`getaddrinfo ENOTFOUND ${name}`)
  }

  /** Returns the endpoint at which a new connection to `endpoint` arrives. */
  route(endpoint: string, random: Random): string {
    const targets = this.forwards.get(endpoint)
    if (targets === undefined || targets.length === 0) return endpoint
    return targets[random.below(targets.length)] as string
  }
}
