/**
 * What the authority of a mesh signs (J2, J6): a certificate says who may take part, and a revocation makes
 * certificates void. Both travel exactly as they were signed: 64 bytes of signature, then JSON.
 *
 * The cryptography is passed in, so that this code stays pure. keys/keys.ts has it.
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

/** Who may take part in a mesh. */
export interface Certificate {
  readonly network: string
  readonly role: Role
  /** A name, or the beginning of names followed by `*`. */
  readonly name: string
  /** Signs greetings (Ed25519). */
  readonly signingKey: PublicKey
  /** With this key, a node listens (X25519, for CURVE). */
  readonly curveKey: PublicKey
  /** Wall-clock milliseconds since 1970, like `until`. */
  readonly issued: number
  /** The end of its validity; without an end if missing. */
  readonly until?: number | undefined
  /** The verbs that a client may use; all if missing. Members may use all verbs. */
  readonly allow?: readonly string[] | undefined
  /** Nodes up to 0.4 ignore it, so it only ever adds to `allow`, which is then never missing. */
  readonly scopes?: Scopes | undefined
}

/** Makes the certificates for `name` void that were issued up to the time `before`. */
export interface Revocation {
  readonly network: string
  /** A name, or the beginning of names followed by `*`. */
  readonly name: string
  readonly before: number
}

/** Whose statements count, and for which network. */
export interface Issuer {
  readonly authority: PublicKey
  readonly network: string
  readonly verify: Verify
}

/** What is signed begins with its label, so that a signature of one kind never counts as another kind. */
export type Label = 'zmqnet certificate 1' | 'zmqnet revocation 1' | 'zmqnet invitation 1' | 'zmqnet hello 1'

/** The bytes that a signature covers. */
export function labelled(label: Label, ...parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat([Buffer.from(`${label}\0`), ...parts])
}

/** Signs `content`. */
export function state(label: Label, content: object, sign: Sign): Statement {
  const bytes = Buffer.from(JSON.stringify(content))
  return Buffer.concat([sign(labelled(label, bytes)), bytes])
}

/** What the owner of `key` stated; undefined when the signature is not valid. */
export function readStatement(label: Label, statement: Statement, key: PublicKey, verify: Verify): unknown {
  const [signature, bytes] = [statement.subarray(0, SIGNATURE_BYTES), statement.subarray(SIGNATURE_BYTES)]
  return verify(key, signature, labelled(label, bytes))
    ? JSON.parse(Buffer.from(bytes).toString())
    : undefined
}

/** Undefined when another authority signed it, or when it is for another network. */
export function readCertificate(statement: Statement, issuer: Issuer): Certificate | undefined {
  return read('zmqnet certificate 1', statement, issuer) as Certificate | undefined
}

/** Undefined when another authority signed it, or when it is for another network. */
export function readRevocation(statement: Statement, issuer: Issuer): Revocation | undefined {
  return read('zmqnet revocation 1', statement, issuer) as Revocation | undefined
}

function read(label: Label, statement: Statement, { authority, network, verify }: Issuer): unknown {
  const content = readStatement(label, statement, authority, verify) as
    | { readonly network: string }
    | undefined
  return content?.network === network ? content : undefined
}

/** Whether a name or pattern belongs to `pattern`: `worker-*` covers all longer names that begin so. */
export function covers(pattern: string, name: string): boolean {
  if (!pattern.endsWith('*')) return name === pattern
  return name.length >= pattern.length && name.startsWith(pattern.slice(0, -1))
}
