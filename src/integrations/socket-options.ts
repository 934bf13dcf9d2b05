/**
 * Parses the port and TLS options that several integrations share. Callers turn the reported problems into
 * their own errors. A TLS message never includes the given value, which may be a private key.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { decodeText } from '../base/decoding.ts'

const PEM_START = '-----BEGIN'

/** Reports an invalid option. `message` continues a sentence that begins with `path`. */
export type Report = (path: string, message: string) => void

export type TlsFiles = Partial<Record<'ca' | 'cert' | 'key', Buffer | undefined>>

/** Parses a port from 0 to 65535, or returns undefined. Like Node.js, accepts numeric strings. */
export function portOf(given: unknown): number | undefined {
  const port = typeof given === 'string' && given.trim() !== '' ? Number(given) : given
  return typeof port === 'number' && Number.isInteger(port) && port >= 0 && port <= 65_535 ? port : undefined
}

export function invalidPortMessage(given: unknown): string {
  return `expected a number from 0 to 65535, found ${JSON.stringify(String(given))}`
}

/**
 * Returns the TLS files that are present and readable. `isStrict` also rejects what OpenSSL would ignore: a
 * `ca` without a certificate, and a key whose algorithm differs from its certificate's.
 */
export function readTls(tls: object, report: Report, { isStrict = false } = {}): TlsFiles {
  const given = tls as Readonly<Record<keyof TlsFiles, unknown>>
  const files: TlsFiles = {}
  for (const name of ['ca', 'cert', 'key'] as const) {
    const pem = readPem(given[name], `tls.${name}`, report)
    if (pem === undefined) continue
    const problem = name === 'ca' && !isStrict ? undefined : contentError(name, pem)
    if (problem === undefined) files[name] = pem
    else report(`tls.${name}`, problem)
  }
  if ((given.cert === undefined) !== (given.key === undefined))
    report('tls', 'needs both cert and key, or neither')
  const { cert, key } = files
  if (cert === undefined || key === undefined) return files
  try {
    if (isStrict && !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))
      report('tls.key', 'this is not the key of tls.cert')
    else createSecureContext(files)
  } catch (error) {
    report('tls', `has a cert and a key that cannot be used: ${(error as Error).message}`)
  }
  return files
}

/** Accepts PEM as a string, as bytes or as a file path. The encoding may be UTF-8 or UTF-16. */
export function readPem(given: unknown, path: string, report: Report): Buffer | undefined {
  if (given === undefined) return undefined
  let cause = ''
  try {
    const isPath = typeof given === 'string' && !given.includes(PEM_START)
    const text = decodeText(isPath ? readFileSync(given) : Buffer.from(given as Uint8Array))
    if (typeof text !== 'string') cause = `: it ${text.message}, as PEM`
    else if (text.includes(PEM_START)) return Buffer.from(text)
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException
    if (syscall !== undefined) cause = ` (${code})`
  }
  report(path, `is neither PEM nor the path of a file with PEM${cause}`)
  return undefined
}

function contentError(name: keyof TlsFiles, pem: Buffer): string | undefined {
  try {
    if (name === 'key') createPrivateKey(pem)
    else new X509Certificate(pem)
    return undefined
  } catch {
    return name === 'key' ? 'has no private key without a passphrase' : 'has no certificate'
  }
}
