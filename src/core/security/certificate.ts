/**
 * The statements that the authority of a mesh signs (J2, J6): a certificate grants access, and a revocation
 * invalidates certificates. Both are sent exactly as signed: a 64-byte signature, then JSON.
 *
 * The cryptographic functions (keys/keys.ts) are injected, so that this code stays pure.
 */

import type { PublicKey } from '../../base/keys.ts'
import type { Scopes } from '../wire/built-in-verbs.ts'
import { SIGNATURE_BYTES } from '../wire/limits.ts'
import type { Role } from '../wire/messages.ts'

/** Signs bytes with Ed25519. */
export type Sign = (bytes: Uint8Array) => Uint8Array
/** Whether the owner of `key` signed these bytes. Returns false for a malformed key or signature. */
export type Verify = (key: PublicKey, signature: Uint8Array, bytes: Uint8Array) => boolean

/** Bytes that an authority signed: the signature, then the content. */
export type Statement = Uint8Array

/** Grants a node or client access to a mesh. */
export interface Certificate {
  readonly network: string
  readonly role: Role
  /** A name, or a name prefix followed by `*`. */
  readonly name: string
  /** Verifies the owner's handshake signatures (Ed25519). */
  readonly signingKey: PublicKey
  /** The key with which a node listens (X25519, for CURVE). */
  readonly curveKey: PublicKey
  /** Wall-clock milliseconds since 1970, like `until`. */
  readonly issued: number
  /** When this certificate was signed, if it renews an earlier one. Revocations go by `issued` alone. */
  readonly renewed?: number | undefined
  /** Expiry time. If absent, the certificate never expires. */
  readonly until?: number | undefined
  /** The verbs that a client may use; all if missing. Members may use all verbs. */
  readonly allow?: readonly string[] | undefined
  /** Scopes only add to `allow`, which must then be present. */
  readonly scopes?: Scopes | undefined
}

/** Invalidates the certificates for `name` that were issued at or before `before`. */
export interface Revocation {
  readonly network: string
  /** A name, or a name prefix followed by `*`. */
  readonly name: string
  readonly before: number
}

/** The trusted authority and the network for which its statements are accepted. */
export interface Issuer {
  readonly authority: PublicKey
  readonly network: string
  readonly verify: Verify
}

/** Domain separator that prefixes all signed bytes, so a signature is valid for one purpose only. */
export type Label = 'zmqnet certificate 1' | 'zmqnet revocation 1' | 'zmqnet invitation 1' | 'zmqnet hello 1'

/** Returns the bytes that a signature covers. */
export function labelled(label: Label, ...parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat([Buffer.from(`${label}\0`), ...parts])
}

/** Serializes `content` as JSON and signs it. */
export function signStatement(label: Label, content: object, sign: Sign): Statement {
  const bytes = Buffer.from(JSON.stringify(content))
  return Buffer.concat([sign(labelled(label, bytes)), bytes])
}

/** Returns the parsed content of a statement, or undefined if `key` did not sign it or it is not JSON. */
export function readStatement(label: Label, statement: Statement, key: PublicKey, verify: Verify): unknown {
  const [signature, bytes] = [statement.subarray(0, SIGNATURE_BYTES), statement.subarray(SIGNATURE_BYTES)]
  if (!verify(key, signature, labelled(label, bytes))) return undefined
  try {
    return JSON.parse(Buffer.from(bytes).toString())
  } catch {
    return undefined
  }
}

/** Returns undefined if the authority did not sign the certificate, or it is for another network. */
export function readCertificate(statement: Statement, issuer: Issuer): Certificate | undefined {
  return read('zmqnet certificate 1', statement, issuer) as Certificate | undefined
}

/** Returns undefined if the authority did not sign the revocation, or it is for another network. */
export function readRevocation(statement: Statement, issuer: Issuer): Revocation | undefined {
  return read('zmqnet revocation 1', statement, issuer) as Revocation | undefined
}

function read(label: Label, statement: Statement, { authority, network, verify }: Issuer): unknown {
  const content = readStatement(label, statement, authority, verify) as
    | { readonly network: string }
    | undefined
  return content?.network === network ? content : undefined
}

/** The command that gives an invitation a later end. */
export function formatRenewal(name: string): string {
  return `zmqnet keys invite '${name}' --renew OLD_FILE`
}

/** True if `pattern` matches a name or pattern. `worker-*` needs at least one character after `-`. */
export function covers(pattern: string, name: string): boolean {
  if (!pattern.endsWith('*')) return name === pattern
  return name.length >= pattern.length && name.startsWith(pattern.slice(0, -1))
}
