/**
 * Watches an endpoint's TLS files, so that a renewed certificate needs no restart. Invalid or mismatched
 * files are not applied.
 */

import { resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { followFiles } from '../../../config/file-watch.ts'
import { readTls, type TlsFiles } from '../../socket-options.ts'

/** The paths of the TLS options that were given as files. */
export type TlsPaths = Partial<Record<keyof TlsFiles, string>>

export interface Renewals {
  onRenewed(files: TlsFiles): void
  onFault(text: string): void
}

export function tlsPathsOf(tls: object | undefined): TlsPaths {
  const given = (tls ?? {}) as Readonly<Record<keyof TlsFiles, unknown>>
  const paths: TlsPaths = {}
  for (const name of ['ca', 'cert', 'key'] as const) {
    const part = given[name]
    if (typeof part === 'string' && !part.includes('-----BEGIN')) paths[name] = resolve(part)
  }
  return paths
}

/** Returns a function that stops watching. */
export function followCertificate(first: TlsFiles, paths: TlsPaths, renewals: Renewals): () => void {
  let used = first
  return followFiles(Object.values(paths), () => {
    const errors: string[] = []
    const report = (path: string, message: string): unknown => errors.push(`${path}: ${message}`)
    // Strict, because midway through a renewal the certificate and key may use different algorithms.
    const files = readTls({ ...first, ...paths }, report, { isStrict: true })
    if (errors.length > 0) renewals.onFault(errors.join('; '))
    else if (!isDeepStrictEqual([files.ca, files.cert, files.key], [used.ca, used.cert, used.key])) {
      used = files
      renewals.onRenewed(files)
    }
  })
}
