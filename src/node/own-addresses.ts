/**
 * Where other machines reach a node that listens on all interfaces (D5): at the address that the system would
 * use to reach its seed; without a seed, at the addresses of all interfaces.
 */

import { createSocket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { parseAddress } from '../discovery/endpoint.ts'
import { MAX_ADDRESSES } from '../membership/card.ts'

/** A name server that needs longer does not delay the start of a node. */
const LOOKUP_MS = 1000

export async function ownAddresses(bound: string, seeds: readonly string[]): Promise<readonly string[]> {
  const port = /^tcp:\/\/(?:\*|0\.0\.0\.0|\[::\]):(\d+)$/.exec(bound)?.[1]
  if (port === undefined) return [bound]
  for (const seed of seeds) {
    const host = await sourceFor(seed)
    if (host !== undefined) return [endpointOf(host, port)]
  }
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  // A link-local IPv6 address needs the name of an interface, which differs on each machine.
  const reachable = all.filter(({ address, internal }) => !internal && !address.startsWith('fe80:'))
  const hosts = reachable.length === 0 ? ['127.0.0.1'] : reachable.map(({ address }) => address)
  return hosts.slice(0, MAX_ADDRESSES).map((host) => endpointOf(host, port))
}

/** The local address of packets to a seed. Connecting a UDP socket sends nothing. */
function sourceFor(seed: string): Promise<string | undefined> {
  const parsed = parseAddress(seed)
  if (!parsed.ok || parsed.address.kind !== 'tcp') return Promise.resolve(undefined)
  const { host, port } = parsed.address
  return new Promise((resolve) => {
    const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
    const end = (address: string | undefined): void => {
      clearTimeout(timer)
      socket.close()
      resolve(address)
    }
    const timer = setTimeout(() => end(undefined), LOOKUP_MS)
    socket.once('error', () => end(undefined))
    socket.connect(port, host, (error?: Error) => end(error ? undefined : socket.address().address))
  })
}

function endpointOf(host: string, port: string): string {
  return host.includes(':') ? `tcp://[${host}]:${port}` : `tcp://${host}:${port}`
}
