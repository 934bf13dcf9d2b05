/**
 * Where other machines reach a node that listens on all interfaces (D5): at the address that the system would
 * use to reach its seed; without a seed, at the addresses of all interfaces.
 */

import { createSocket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { parseAddress } from '../base/endpoint.ts'
import { MAX_ADDRESSES } from '../core/membership/card.ts'

/** A name server that needs longer does not delay the start of a node. */
const LOOKUP_MS = 1000

/** `withLinkLocal`: nodes that meet in a local network may have no other addresses in common. */
export async function ownAddresses(
  bound: string,
  seeds: readonly string[],
  withLinkLocal: boolean,
): Promise<readonly string[]> {
  const port = /^tcp:\/\/(?:\*|0\.0\.0\.0|\[::\]):(\d+)$/.exec(bound)?.[1]
  if (port === undefined) return [bound]
  // A node at 0.0.0.0 does not listen on its addresses of IPv6.
  const isHeard = (address: string): boolean => !bound.startsWith('tcp://0.0.0.0:') || !address.includes(':')
  for (const seed of seeds) {
    const host = await sourceFor(seed)
    if (host !== undefined && isHeard(host)) return [endpointOf(host, port)]
  }
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  const outside = all
    .filter(({ internal }) => !internal)
    .map(({ address }) => address)
    .filter(isHeard)
  const routed = outside.filter((address) => !address.startsWith('fe80:'))
  const hosts = routed.length === 0 ? ['127.0.0.1'] : routed
  // These come last, because peers must try them on each of their interfaces.
  if (withLinkLocal) hosts.push(...outside.filter((address) => address.startsWith('fe80:')))
  return hosts.slice(0, MAX_ADDRESSES).map((host) => endpointOf(host, port))
}

/**
 * The addresses with which this machine reaches others; undefined when the system does not say. Link-local
 * ones of IPv6 are left out, because they come and go with each container.
 */
export function machineAddresses(): readonly string[] | undefined {
  try {
    const all = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
    return all.flatMap(({ internal, address }) => (internal || address.startsWith('fe80:') ? [] : address))
  } catch {
    return undefined
  }
}

/** The local address of packets to a seed. Connecting a UDP socket sends nothing. */
function sourceFor(seed: string): Promise<string | undefined> {
  const parsed = parseAddress(seed)
  if (!parsed.ok || parsed.address.kind !== 'tcp') return Promise.resolve(undefined)
  const { host, port } = parsed.address
  return new Promise((resolve) => {
    const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
    let isOver = false
    const end = (address: string | undefined): void => {
      if (isOver) return
      isOver = true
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
  // The name of an interface means nothing on another machine.
  return host.includes(':') ? `tcp://[${host.replace(/%.*/, '')}]:${port}` : `tcp://${host}:${port}`
}
