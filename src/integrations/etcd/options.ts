/**
 * Validates the options of `etcdStore()` and reads its TLS files. Errors never include a given value, because
 * it may be a misplaced password or private key.
 */

import { isIPv6 } from 'node:net'
import { configError, describeErrors, type ValidationError } from '../../base/config-error.ts'
import { isFields } from '../../base/shapes.ts'
import { KnownOptionNames } from '../../node/facades/checks.ts'
import { TlsFileReloader } from '../certificates.ts'
import { portOf, type Report } from '../socket-options.ts'

const OPTIONS = new KnownOptionNames('etcdStore()', 'hosts tls username password prefix')
const TLS_OPTIONS = new KnownOptionNames('the "tls" of etcdStore()', 'ca cert key')
const DEFAULT_PORT = 2379
const MAX_HOSTS = 16
/** Keeps the largest transaction below etcd's default request limit of 1.5 MiB. */
const MAX_PREFIX_BYTES = 256
const HOST = /^(?:(https?):\/\/)?(\w[\w.-]*|\[[\da-f:.]+\])(?::(\d{1,5}))?\/?$/i

export interface Settings {
  /** Each is "host:port". */
  readonly addresses: readonly string[]
  readonly tls: TlsFileReloader | undefined
  readonly user: { readonly name: string; readonly password: string } | undefined
  readonly prefix: string | undefined
}

type Fields = Readonly<Record<string, unknown>>

interface Address {
  readonly scheme: string | undefined
  readonly address: string
}

export function readOptions(options: unknown): Settings {
  const errors: ValidationError[] = []
  const report: Report = (path, message) => errors.push({ path, message })
  const fields: Fields = isFields(options) ? options : {}
  OPTIONS.checkKeys(fields)
  const { hosts, tls, username, password, prefix } = fields
  const addresses = readHosts(hosts, report)
  const has = (wanted: string): boolean => addresses.some(({ scheme }) => scheme === wanted)
  const settings = {
    addresses: [...new Set(addresses.map(({ address }) => address))],
    tls: tlsOf(tls ?? has('https'), report),
    user: readUser(username, password, report),
    prefix: readPrefix(prefix, report),
  }
  if (has('http') && (has('https') || settings.tls !== undefined))
    report('hosts', 'http:// does not go with https:// or the option tls; use TLS for all hosts or for none')
  else if (has('https') && tls === false) report('tls', 'false does not go with hosts that have https://')
  if (errors.length > 0) throw configError(describeErrors('the options of etcdStore()', errors))
  return settings
}

export function locationOf(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) }
}

function readHosts(hosts: unknown, report: Report): Address[] {
  const list: unknown = typeof hosts === 'string' ? hosts.split(',') : hosts
  if (!Array.isArray(list) || list.length === 0 || list.length > MAX_HOSTS) {
    report('hosts', `expected 1 to ${MAX_HOSTS} addresses of etcd, as in { hosts: ["10.0.0.1:2379"] }`)
    return []
  }
  return Array.from(list).flatMap((host: unknown, index) => {
    const text = typeof host === 'string' ? host.trim() : ''
    const [, scheme, name = '', digits = DEFAULT_PORT] = HOST.exec(text) ?? []
    const port = portOf(digits) ?? 0
    const isName = name.startsWith('[') ? isIPv6(name.slice(1, -1)) : name !== ''
    if (isName && port > 0) return [{ scheme: scheme?.toLowerCase(), address: `${name}:${port}` }]
    const remedy = text.includes('@') ? '; credentials belong in the options username and password' : ''
    report(`hosts[${index}]`, `expected host:port, http://host:port or https://host:port${remedy}`)
    return []
  })
}

function readUser(name: unknown, password: unknown, report: Report): Settings['user'] {
  if (name === undefined && password === undefined) return undefined
  if (isText(name) && isText(password)) return { name, password }
  if (!isText(name)) report('username', 'expected the name of a user of etcd, together with password')
  if (!isText(password)) report('password', 'expected a string that is not empty, together with username')
  return undefined
}

function readPrefix(prefix: unknown, report: Report): string | undefined {
  if (prefix === undefined) return undefined
  if (isText(prefix) && Buffer.byteLength(prefix) <= MAX_PREFIX_BYTES && !/[\p{Cc}\p{Cs}]/u.test(prefix))
    return prefix
  report('prefix', `expected a printable string of 1 to ${MAX_PREFIX_BYTES} bytes, such as "zmqnet/shop/"`)
  return undefined
}

function tlsOf(tls: unknown, report: Report): TlsFileReloader | undefined {
  if (typeof tls === 'boolean') return tls ? new TlsFileReloader({}, report) : undefined
  if (!isFields(tls) || ArrayBuffer.isView(tls)) {
    report('tls', 'expected true, or { ca, cert, key }')
    return undefined
  }
  TLS_OPTIONS.checkKeys(tls)
  return new TlsFileReloader(tls, report)
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}
