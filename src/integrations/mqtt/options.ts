/**
 * Checks the options of an endpoint, and reports all faults together.
 */

import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { createSecureContext, type TlsOptions } from 'node:tls'
import { configError, describeFaults, type Fault } from '../../base/config-error.ts'
import { isBytes } from '../../base/realm.ts'
import { decodeText } from '../../base/text.ts'
import { checkOptions, KnownNames } from '../../node/host.ts'
import type { MqttOptions, MqttTls } from './api.ts'
import { filterFault } from './filters.ts'

const OPTIONS = new KnownNames('serveMqtt()', 'port host listen tls users anonymous topics persist')
const PORTS = { mqtt: 1883, mqtts: 8883, ws: 80, wss: 443 } as const
const URL_FORM = /^(mqtts?|wss?):\/\/(?:\[([^\]]+)\]|([^\s:/@[\]]+))(?::(\d{1,5}))?(\/\S*)?$/i

export interface Place {
  readonly scheme: keyof typeof PORTS
  readonly host: string
  readonly port: number
}

export interface Settings {
  readonly places: readonly Place[]
  readonly tls: TlsOptions | undefined
  readonly users: MqttOptions['users']
  readonly anonymous: boolean
  readonly topics: string
  readonly persist: boolean
}

type Note = (path: string, message: string) => void

export function isLoopback(host: string): boolean {
  const name = host.toLowerCase().replace(/^\[|\]$/g, '')
  return name === 'localhost' || name === '::1' || (isIP(name) === 4 && name.startsWith('127.'))
}

export function isSecure({ scheme }: Place): boolean {
  return scheme === 'mqtts' || scheme === 'wss'
}

export function urlOf({ scheme, host, port }: Place): string {
  return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** Throws CONFIG. */
export function settingsOf(options: MqttOptions): Settings {
  checkOptions('serve MQTT', options)
  OPTIONS.checkKeys(options)
  const faults: Fault[] = []
  const note: Note = (path, message) => faults.push({ path, message })
  const { users, anonymous = false, topics = '#', persist = false } = options
  for (const [name, value] of Object.entries({ anonymous, persist }))
    if (typeof value !== 'boolean') note(name, `expected true or false, found ${String(value)}`)
  const fault = filterFault(topics)
  if (fault !== undefined) note('topics', `expected one filter, such as "home/#": ${fault}`)
  const places = placesOf(options, note)
  const open = places.find(({ host }) => !isLoopback(host))
  if (users !== undefined && anonymous)
    note('anonymous', 'it would let everybody pass by the "users"; give only one of them')
  if (open !== undefined && users === undefined && !anonymous)
    note(
      'users',
      `other machines can reach ${urlOf(open)}; name a users file (--mqtt-users), ` +
        'or let everybody in with anonymous: true (--mqtt-anonymous)',
    )
  const secure = places.find(isSecure)
  if (secure !== undefined && options.tls === undefined)
    note('tls', `${urlOf(secure)} needs a cert and a key`)
  if (secure === undefined && options.tls !== undefined && places.length > 0)
    note('tls', 'no URL in "listen" uses it; write mqtts:// or wss://')
  const tls = options.tls === undefined ? undefined : tlsOf(options.tls, note)
  if (faults.length > 0) throw configError(describeFaults('the options of the MQTT endpoint', faults))
  return { places, tls, users, anonymous, topics, persist }
}

function placesOf({ port, host, listen, tls }: MqttOptions, note: Note): readonly Place[] {
  if (listen === undefined) {
    const scheme = tls === undefined ? 'mqtt' : 'mqtts'
    if (port !== undefined && !(Number.isInteger(port) && port >= 0 && port <= 65_535))
      note('port', `expected a number from 0 to 65535, found ${JSON.stringify(String(port))}`)
    if (host === undefined || (typeof host === 'string' && host !== ''))
      return [{ scheme, host: host?.replace(/^\[(.*)\]$/, '$1') ?? '127.0.0.1', port: port ?? PORTS[scheme] }]
    note('host', 'expected an address, such as "0.0.0.0"')
    return []
  }
  if (port !== undefined || host !== undefined) note('listen', 'it stands in place of "port" and "host"')
  const urls: readonly unknown[] = [listen].flat()
  if (urls.length === 0) note('listen', 'expected at least one URL')
  return urls.flatMap((url, index) => {
    const [, name, ipv6, other, digits, path = '/'] = URL_FORM.exec(String(url)) ?? []
    const scheme = name?.toLowerCase() as Place['scheme'] | undefined
    // A WebSocket is served at each path.
    if (scheme !== undefined && Number(digits ?? 0) <= 65_535 && (path === '/' || scheme.startsWith('ws')))
      return { scheme, host: (ipv6 ?? other) as string, port: Number(digits ?? PORTS[scheme]) }
    const form = 'mqtt://, mqtts://, ws:// or wss://, and HOST:PORT'
    note(`listen[${index}]`, `expected ${form}, found ${JSON.stringify(String(url))}`)
    return []
  })
}

function tlsOf(tls: MqttTls, note: Note): TlsOptions | undefined {
  const read = (name: keyof MqttTls): string | undefined => {
    const given = tls?.[name]
    try {
      if (isBytes(given)) return decodeText(given)
      if (typeof given === 'string')
        return given.includes('-----BEGIN') ? given : decodeText(readFileSync(given))
      if (name !== 'ca' || given !== undefined) note(`tls.${name}`, 'expected PEM, or the path of a file')
    } catch (error) {
      // The text may be a key with a broken first line, so it is not shown.
      note(`tls.${name}`, `it is not PEM, and no file that can be read (${(error as { code: string }).code})`)
    }
    return undefined
  }
  const [cert, key, ca] = [read('cert'), read('key'), read('ca')]
  if (cert === undefined || key === undefined) return undefined
  if (ca !== undefined && !ca.includes('CERTIFICATE-----')) note('tls.ca', 'it has no certificate')
  const options = { cert, key, ...(ca !== undefined && { ca, requestCert: true, rejectUnauthorized: true }) }
  try {
    createSecureContext(options)
  } catch (error) {
    note('tls', `the cert and the key cannot be used: ${(error as Error).message}`)
  }
  return options
}
