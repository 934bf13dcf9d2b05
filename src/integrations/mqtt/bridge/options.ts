/**
 * Checks the arguments of a bridge, and derives its names from them. No error here repeats the URL, because a
 * wrong one may have its password anywhere.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { checkOptions, invalid, KnownNames } from '../../../node/host.ts'
import type { MqttBridgeOptions } from './api.ts'
import { widest } from './filters.ts'

const ACTION = 'bridge to an MQTT broker'
const OPTIONS = new KnownNames('bridgeMqtt()', 'topics username password tls')
const TLS_OPTIONS = new KnownNames('the "tls" of bridgeMqtt()', 'ca cert key')
const PORTS = { mqtt: 1883, mqtts: 8883, ws: 80, wss: 443 } as const
const MAX_FILTERS = 100
/** The name of the task is on the card of the node, which is small. */
const MAX_NAME_LENGTH = 100

export interface Settings {
  /** Without login and query, so it may be shown. */
  readonly url: string
  /** Sorted. None of them is a part of another. */
  readonly filters: readonly string[]
  /** The name of the task. It is the same at all nodes with this broker and these topics. */
  readonly task: string
  /** Stands for the broker as this user sees it. */
  readonly brokerId: string
  /** In the words of the package mqtt. */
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

/** 16 hexadecimal digits. */
export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}

function parse(given: string): URL {
  const url = URL.canParse(given) ? new URL(given) : undefined
  const rest = `${url?.pathname}${url?.search}${url?.hash}`
  const isFine = url?.protocol.startsWith('ws') ? !/[@#]/.test(rest) : rest === '' || rest === '/'
  if (url?.hostname && Object.hasOwn(PORTS, url.protocol.slice(0, -1)) && isFine) return url
  throw refusal(
    'the URL is like mqtt://HOST:1883, or begins with mqtts://, ws:// or wss://; ' +
      'percent-encode a password in it, or use the option "password"',
  )
}

function filtersOf(topics: MqttBridgeOptions['topics']): readonly string[] {
  const filters: readonly unknown[] = [topics].flat()
  if (filters.length === 0 || !filters.every((filter) => typeof filter === 'string'))
    throw refusal('"topics" is a filter such as "home/#", or a list of filters; "#" stands for all topics')
  if (filters.length > MAX_FILTERS)
    throw refusal(`"topics" has more than ${MAX_FILTERS} filters; use + and #`)
  for (const filter of filters) {
    if (filter.startsWith('$'))
      throw refusal(`topics that begin with $ belong to the broker and cannot cross; leave out "${filter}"`)
    if (filter === '' || /[^/][+#]|\+[^/]|#./s.test(filter) || !isFitForMqtt(filter))
      throw refusal(
        `${JSON.stringify(filter.slice(0, 100))} is not a filter; ` +
          'it is text in which + stands for a whole level, and # at the end for the rest',
      )
  }
  return widest(filters)
}

/** A broker may end the connection because of these characters (MQTT 5.0, section 1.5.4). */
export function isFitForMqtt(topic: string): boolean {
  return !/[\p{Control}\p{Noncharacter_Code_Point}]/u.test(topic)
}

function loginOf(url: URL, options: MqttBridgeOptions): { username?: string; password?: string } {
  const login: { username?: string; password?: string } = {}
  for (const name of ['username', 'password'] as const) {
    const value = options[name] ?? decoded(url[name])
    if (typeof value !== 'string') throw refusal(`"${name}" is a text, not ${typeof value}`)
    if (value !== '') login[name] = value
  }
  if (login.password !== undefined && login.username === undefined)
    throw refusal('"password" needs a "username"')
  return login
}

/** A percent sign that encodes nothing stands for itself. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

function tlsOf(protocol: keyof typeof PORTS, tls: MqttBridgeOptions['tls']): Record<string, Buffer> {
  if (tls === undefined) return {}
  if (typeof tls !== 'object' || tls === null) throw refusal('"tls" is an object with ca, cert and key')
  TLS_OPTIONS.checkKeys(tls)
  if (protocol === 'mqtt' || protocol === 'ws')
    throw refusal(`${protocol}:// is not encrypted; with "tls", the URL begins with ${protocol}s://`)
  if ((tls.cert === undefined) !== (tls.key === undefined))
    throw refusal('"tls.cert" and "tls.key" go together; give both or none')
  const parts = Object.entries(tls).filter(([, part]) => part !== undefined)
  const files = Object.fromEntries(parts.map(([name, part]) => [name, pemOf(name, part as string)]))
  try {
    createSecureContext(files)
  } catch (error) {
    throw refusal(`"tls" is not a certificate with its key: ${(error as Error).message}`)
  }
  return files
}

function pemOf(name: string, part: string | Uint8Array): Buffer {
  const isPath = typeof part === 'string' && !part.includes('-----BEGIN')
  let cause = ''
  try {
    const pem = isPath ? readFileSync(part) : Buffer.from(part)
    if (pem.includes('-----BEGIN')) return pem
  } catch (error) {
    cause = ` (${(error as { code?: string }).code})`
  }
  throw refusal(`"tls.${name}" is neither PEM nor the path of a file with PEM${cause}`)
}

function refusal(why: string): Error {
  return invalid(`Cannot ${ACTION}: ${why}`)
}
