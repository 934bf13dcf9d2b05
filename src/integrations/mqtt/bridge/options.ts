/**
 * Validates the arguments of a bridge and derives its names from them. Errors never include the URL, because
 * a malformed URL may have the password anywhere.
 */

import { createHash } from 'node:crypto'
import { checkOptions, invalid, KnownOptionNames } from '../../../node/facades/checks.ts'
import { type Report, readPem, readTls, type TlsFiles } from '../../socket-options.ts'
import { isFitForMqtt, validateFilter } from '../filters.ts'
import { PORTS } from '../options.ts'
import type { MqttBridgeOptions } from './api.ts'
import { widest } from './filters.ts'

const ACTION = 'bridge to an MQTT broker'
const OPTIONS = new KnownOptionNames('bridgeMqtt()', 'topics username password tls')
const TLS_OPTIONS = new KnownOptionNames('the "tls" of bridgeMqtt()', 'ca cert key', { inner: 'crl' })
const MAX_FILTERS = 100
/** The task name is part of the node metadata, which must stay small. */
const MAX_NAME_LENGTH = 100

export interface Settings {
  /** Without credentials and query, so it is safe to log. */
  readonly url: string
  /** Sorted. No filter covers another. */
  readonly filters: readonly string[]
  /** The task name. It is the same on all nodes with this broker and these topics. */
  readonly task: string
  /** Identifies the broker: a hash of the URL and the user name. */
  readonly brokerId: string
  /** Connection options for the package mqtt. */
  readonly connection: {
    readonly protocol: keyof typeof PORTS
    readonly hostname: string
    readonly port: number
    readonly path: string
    readonly username?: string
    readonly password?: string
  }
}

/** Throws INVALID_ARGUMENT. */
export function settingsOf(given: string, options: MqttBridgeOptions): Settings {
  const parsed = parse(given)
  checkOptions(ACTION, options)
  OPTIONS.checkKeys(options)
  const protocol = parsed.protocol.slice(0, -1) as keyof typeof PORTS
  const port = parsed.port === '' ? PORTS[protocol] : Number(parsed.port)
  const path = parsed.pathname === '/' ? '' : parsed.pathname
  const url = `${protocol}://${parsed.hostname.toLowerCase()}:${port}${path}`
  const filters = filtersOf(options.topics)
  const login = loginOf(parsed, options)
  const name = `mqtt-bridge ${url} ${filters.join(' ')}`
  return {
    url,
    filters,
    task: name.length <= MAX_NAME_LENGTH ? name : `${[...name].slice(0, 60).join('')}... ${digestOf(name)}`,
    brokerId: digestOf(`${url} ${login.username ?? ''}`),
    connection: {
      protocol,
      hostname: parsed.hostname.replace(/^\[|\]$/g, ''),
      port,
      path: `${parsed.pathname}${parsed.search}`,
      ...login,
      ...tlsOf(protocol, options.tls),
    },
  }
}

/** Returns the first 16 hexadecimal digits of the SHA-256 hash. */
export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}

function parse(given: string): URL {
  const url = URL.canParse(given) ? new URL(given) : undefined
  const rest = `${url?.pathname}${url?.search}${url?.hash}`
  const isValid = url?.protocol.startsWith('ws') ? !/[@#]/.test(rest) : rest === '' || rest === '/'
  if (url?.hostname && Object.hasOwn(PORTS, url.protocol.slice(0, -1)) && isValid) return url
  throw argError(
    'the URL is like mqtt://HOST:1883, or begins with mqtts://, ws:// or wss://; ' +
      'percent-encode a password in it, or use the option "password"',
  )
}

function filtersOf(topics: MqttBridgeOptions['topics']): readonly string[] {
  const filters: readonly unknown[] = [topics].flat()
  if (filters.length === 0 || !filters.every((filter) => typeof filter === 'string'))
    throw argError(
      '"topics" must be a filter such as "home/#", or a list of filters; "#" stands for all topics',
    )
  if (filters.length > MAX_FILTERS)
    throw argError(`"topics" has more than ${MAX_FILTERS} filters; use + and #`)
  for (const filter of filters) {
    if (filter.startsWith('$'))
      throw argError(`topics that begin with $ belong to the broker and cannot cross; leave out "${filter}"`)
    const problem = isFitForMqtt(filter) ? validateFilter(filter) : 'MQTT forbids its characters'
    if (problem !== undefined)
      throw argError(`${JSON.stringify(filter.slice(0, 100))} is not a filter: ${problem}`)
  }
  return widest(filters)
}

function loginOf(url: URL, options: MqttBridgeOptions): { username?: string; password?: string } {
  const login: { username?: string; password?: string } = {}
  for (const name of ['username', 'password'] as const) {
    const value = options[name] ?? decoded(url[name])
    if (typeof value !== 'string') throw argError(`"${name}" must be a string; found a ${typeof value}`)
    if (value !== '') login[name] = value
  }
  if (login.password !== undefined && login.username === undefined)
    throw argError('"password" needs a "username"')
  return login
}

/** Percent-decodes `text`, or returns it unchanged if the encoding is invalid. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

function tlsOf(protocol: keyof typeof PORTS, tls: MqttBridgeOptions['tls']): TlsFiles & { crl?: Buffer } {
  if (tls === undefined) return {}
  if (typeof tls !== 'object' || tls === null) throw argError('"tls" must be an object with ca, cert and key')
  TLS_OPTIONS.checkKeys(tls)
  if (protocol === 'mqtt' || protocol === 'ws')
    throw argError(`${protocol}:// is not encrypted; with "tls", the URL begins with ${protocol}s://`)
  const report: Report = (path, message) => {
    throw argError(`"${path}" ${message}`)
  }
  // Dropping a certificate revocation list would let a revoked broker in.
  const crl = readPem(Reflect.get(tls, 'crl'), 'tls.crl', report)
  return { ...readTls(tls, report), ...(crl && { crl }) }
}

function argError(why: string): Error {
  return invalid(`Cannot ${ACTION}: ${why}`)
}
