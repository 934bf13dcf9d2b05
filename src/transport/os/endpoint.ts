/**
 * Helpers for endpoints: TCP with a host and port, or a Unix socket path. Host names are never passed to
 * libzmq, because it would resolve them on its only I/O thread, where a slow DNS server blocks all
 * connections.
 */

import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { splitKey } from '../../base/keys.ts'
import { zoneOf } from './systems.ts'

const TCP_ENDPOINT = /^tcp:\/\/(.+):(\d{1,5})$/

/** Throws on an endpoint that can never be dialed. */
export function checkEndpoint(address: string, isSecure: boolean): void {
  const { key, endpoint } = splitKey(address)
  if (key !== undefined && !isSecure)
    throw new Error(`its key belongs to a secure mesh, which needs an invitation`)
  const port = Number(TCP_ENDPOINT.exec(endpoint)?.[2] ?? Number.NaN)
  if ((port >= 1 && port <= 65535) || /^ipc:\/\/.+/.test(endpoint)) return
  throw new Error(`expected tcp://host:port or ipc://path`)
}

/** Returns the endpoint's host name, or undefined for a path or an IP address. */
export function hostOf(endpoint: string): string | undefined {
  const host = TCP_ENDPOINT.exec(endpoint)?.[1]
  return host === undefined || host.startsWith('[') || isIP(host) !== 0 ? undefined : host
}

/** True if the endpoint has this machine's host name, with or without a domain. */
export function hasOwnName(endpoint: string): boolean {
  const [label] = hostOf(splitKey(endpoint).endpoint)?.toLowerCase().split('.') ?? []
  return label !== undefined && label !== 'localhost' && label === hostname().toLowerCase().split('.')[0]
}

/** Returns the endpoint with its host replaced by an IP address. */
export function withHost(endpoint: string, address: string): string {
  const port = TCP_ENDPOINT.exec(endpoint)?.[2]
  return address.includes(':') ? `tcp://[${address}]:${port}` : `tcp://${address}:${port}`
}

/** Expands a link-local IPv6 address without a zone, which may be on any interface, to one per interface. */
export function onEachInterface(
  endpoint: string,
  interfaces = networkInterfaces,
  platform: NodeJS.Platform = process.platform,
): readonly string[] {
  if (!/\[fe80:[^%]*\]/.test(endpoint)) return [endpoint]
  try {
    const endpoints = Object.entries(interfaces())
      .filter(([, infos = []]) => infos.some(({ address }) => address.startsWith('fe80:')))
      .map(([name, infos = []]) => endpoint.replace(']', `%${zoneOf(name, infos, platform)}]`))
    return endpoints.length > 0 ? endpoints : [endpoint]
  } catch {
    // No file descriptor is free. The dial will fail too, and report that.
    return [endpoint]
  }
}

/** Expands a port list such as "tcp://127.0.0.1:3711,3264-3279". Other endpoints are returned as is. */
export function endpointsInRange(endpoint: string): readonly string[] {
  const [, prefix = '', ports = '', first, last] = /^(tcp:.*:)((?:\d+,)*)(\d+)-(\d+)$/.exec(endpoint) ?? []
  if (first === undefined) return [endpoint]
  const count = Number(last) - Number(first) + 1
  const range = Array.from({ length: count }, (_, index) => Number(first) + index)
  return [...ports.split(',').slice(0, -1), ...range].map((port) => `${prefix}${port}`)
}

/** True if the endpoint binds all interfaces. */
export function isWildcard(endpoint: string): boolean {
  return /^tcp:\/\/(\*|0\.0\.0\.0|\[[0:]+\]):\d+$/.test(endpoint)
}

/** Returns the Unix socket path, or undefined for TCP. */
export function socketPathOf(endpoint: string): string | undefined {
  return /^ipc:\/\/(.*)$/s.exec(endpoint)?.[1]
}
