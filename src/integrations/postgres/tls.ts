/**
 * Turns `sslmode`, `sslrootcert` and the `tls` option into a list of connection attempts. An explicit mode
 * has the same meaning as in libpq. By default, all hosts except loopback and Unix sockets use verified TLS.
 */

import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { homedir } from 'node:os'
import { isAbsolute, join } from 'node:path'
import type { ConnectionOptions } from 'node:tls'
import { TlsFileReloader } from '../certificates.ts'
import type { Report } from '../socket-options.ts'
import type { PostgresTls } from './api.ts'
import type { Parameters } from './url.ts'

/** For each mode, whether the first and second connection attempts use TLS. */
const ATTEMPTS = new Map([
  ['disable', [false]],
  ['allow', [false, true]],
  ['prefer', [true, false]],
  ['require', [true]],
  ['verify-ca', [true]],
  ['verify-full', [true]],
])
const URL_PARAMETERS: Readonly<Record<string, string>> = { ca: 'sslrootcert', cert: 'sslcert', key: 'sslkey' }

/** Returns pg's `ssl` option for each attempt, with the current content of the certificate files. */
export type Attempts = () => readonly (false | ConnectionOptions)[]

export function attemptsOf(
  given: Parameters,
  tls: boolean | PostgresTls | undefined,
  report: Report,
): Attempts {
  const { host = '', sslrootcert, sslcert, sslkey } = given
  // "no-verify" is specific to pg, but Heroku's documentation uses it.
  const sslmode = given.sslmode === 'no-verify' ? 'require' : given.sslmode
  const requiresBinding = given.channel_binding === 'require'
  // A server that takes direct TLS also takes the usual request for it, which every version of pg can send.
  const isDirect = given.sslnegotiation === 'direct'
  const tlsOptions = typeof tls === 'object' ? tls : {}
  const isLoopback = /^localhost$/i.test(host) || (isIP(host) !== 0 && /^(?:127\.|::1$)/.test(host))
  const defaultMode = isLoopback && !tls && sslrootcert === undefined ? 'allow' : 'verify-full'
  const mode = sslmode ?? (tls === false ? 'disable' : defaultMode)
  const attempts = ATTEMPTS.get(mode)?.filter((hasTls) => hasTls || !(requiresBinding || isDirect))
  if (isDirect && (tls === false || isAbsolute(host) || ATTEMPTS.get(sslmode ?? '')?.includes(false)))
    report('sslnegotiation', 'direct needs TLS, and so sslmode=require or stricter, and no Unix socket')
  if (requiresBinding && (mode === 'disable' || isAbsolute(host)))
    report('channel_binding', 'require needs TLS, and so neither sslmode=disable nor a Unix socket')
  if (attempts === undefined) report('sslmode', `expected one of ${[...ATTEMPTS.keys()].join(', ')}`)
  else if (tls !== undefined && (tls === false) !== (mode === 'disable'))
    report('tls', `contradicts sslmode=${mode}; remove one of them`)
  if (attempts === undefined || mode === 'disable' || isAbsolute(host)) return () => [false]
  const root = tlsOptions.ca ?? sslrootcert ?? (sslmode === undefined || tls ? undefined : defaultRoot())
  if (root === 'system' && mode !== 'verify-full') report('sslrootcert', 'system needs sslmode=verify-full')
  // Anyone can get a certificate from a public CA, so verify-ca needs a private one.
  if (root === undefined && mode === 'verify-ca')
    report('sslmode', `${mode} needs sslrootcert=FILE; for public authorities, give only sslrootcert=system`)
  const files = {
    ca: root === 'system' ? undefined : root,
    cert: tlsOptions.cert ?? sslcert,
    key: tlsOptions.key ?? sslkey,
  }
  const certificates = new TlsFileReloader(files, (path, message) => {
    const name = path.slice('tls.'.length) as keyof PostgresTls
    report(tlsOptions[name] === undefined ? (URL_PARAMETERS[name] ?? path) : path, message)
  })
  // With a root certificate, libpq verifies the chain in every mode.
  const chain = { host, rejectUnauthorized: root !== undefined || mode === 'verify-full' }
  const checks = mode === 'verify-full' ? chain : { ...chain, checkServerIdentity: () => undefined }
  return () => attempts.map((hasTls) => hasTls && { ...certificates.read(), ...checks })
}

function defaultRoot(): string | undefined {
  try {
    const { APPDATA } = process.env
    const path = join(APPDATA ? join(APPDATA, 'postgresql') : join(homedir(), '.postgresql'), 'root.crt')
    return existsSync(path) ? path : undefined
  } catch {
    // A container's user may have no home directory.
    return undefined
  }
}
