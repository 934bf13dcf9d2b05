/**
 * Reads a URL as libpq does. That of pg gives `sslmode` another meaning, and ignores what it does not know.
 * A fault shows no text of the URL that may be a part of its password.
 */

import type { Report } from '../socket-options.ts'

/** The parameters that are honored, each with the variable that stands in for it. */
const VARIABLES = {
  host: 'PGHOST',
  port: 'PGPORT',
  user: 'PGUSER',
  password: 'PGPASSWORD',
  dbname: 'PGDATABASE',
  sslmode: 'PGSSLMODE',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  application_name: 'PGAPPNAME',
  connect_timeout: 'PGCONNECT_TIMEOUT',
  options: 'PGOPTIONS',
} as const
/** A second "@", or one after "/" or "?", does not match: a password would end up in the host's name. */
const LOGIN = /^postgres(?:ql)?:\/\/(?:([^:@/?]*)(?::([^@/?]*))?@)?([^@]*)$/i
const PLACE = /^(?:\[([^\]]+)\]|([^:/?]*))(?::([^/?]*))?(?:\/([^?]*))?(?:\?(.*))?$/s
const FORM =
  'expected postgres://USER:PASSWORD@HOST:PORT/DATABASE; within a part, write @ as %40, / as %2F, ' +
  '? as %3F and % as %25'

export type Parameters = { readonly [Name in keyof typeof VARIABLES]?: string | undefined }

/** An empty part counts as missing. Undefined when the text is no URL. */
export function readUrl(url: unknown, report: Report): Parameters | undefined {
  const pairs = typeof url === 'string' ? pairsOf(url.trim()) : undefined
  if (pairs === undefined) return void report('url', FORM)
  const known = `the known ones are ${Object.keys(VARIABLES).join(', ')}`
  let mayBeSecret = false
  for (const [name] of pairs.inQuery) {
    const shown = mayBeSecret || !/^\w{1,40}$/.test(name) ? 'a parameter' : `the parameter "${name}"`
    if (!Object.hasOwn(VARIABLES, name)) report('url', `${shown} is not supported; remove it (${known})`)
    mayBeSecret ||= name === 'password'
  }
  const given = [...pairs.inParts, ...pairs.inQuery].filter(([, value]) => value !== '')
  // After a wrong separator, the password is in a part such as the database, which logs and cards show.
  if (given.some(([name, value]) => name !== 'password' && /password=/i.test(value)))
    return void report('url', 'has a misplaced password; put ? before the first parameter, & before others')
  return Object.fromEntries(given)
}

export function parametersOf(env: NodeJS.ProcessEnv): Parameters {
  return Object.fromEntries(Object.entries(VARIABLES).map(([name, key]) => [name, env[key] || undefined]))
}

function pairsOf(url: string): Record<'inParts' | 'inQuery', [string, string][]> | undefined {
  const [, user, password, place] = LOGIN.exec(url) ?? []
  const [all, ipv6, host = ipv6, port, dbname, query = ''] = PLACE.exec(place ?? '') ?? []
  if (place === undefined || all === undefined || /\0|%00/.test(url)) return undefined
  const inQuery = query.split('&').flatMap((pair) => (pair === '' ? [] : [pair.split(/=(.*)/s)]))
  // URLSearchParams would turn "+" into a space.
  const decode = ([name = '', value = '']: readonly (string | undefined)[]): [string, string] => [
    name,
    decodeURIComponent(value),
  ]
  try {
    const inParts = Object.entries({ user, password, host, port, dbname })
    return { inParts: inParts.map(decode), inQuery: inQuery.map(decode) }
  } catch {
    return undefined
  }
}
