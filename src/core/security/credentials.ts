/**
 * Mutual authentication in a secure mesh (J5). The dialer knows the callee's key, and CURVE has proved that
 * the callee holds it. The callee sends its certificate, which must contain that key. The dialer then signs
 * the key, the connection's nonce and its whole HELLO, and attaches its own certificate.
 *
 * The authenticator keeps no per-connection state, so a flood of handshakes costs it no memory.
 */

import type { ConnectionId } from '../../base/ids.ts'
import type { PublicKey } from '../../base/keys.ts'
import type { Role } from '../wire/messages.ts'
import { isName } from '../wire/names.ts'
import {
  type Certificate,
  covers,
  formatRenewal,
  type Issuer,
  labelled,
  readCertificate,
  type Sign,
  type Statement,
} from './certificate.ts'
import { RevocationList } from './revocations.ts'

/** The credentials with which a node or client authenticates itself. */
export interface LocalCredentials {
  readonly issuer: Issuer
  /** The local certificate, exactly as signed. */
  readonly statement: Statement
  readonly sign: Sign
  /** Returns 32 unpredictable bytes that are always the same for a given connection. */
  nonceFor(connection: ConnectionId): Uint8Array
  /** The wall clock. */
  now(): number
}

/** A HELLO exactly as sent, with the certificate and signature that authenticate its sender. */
export interface Proof {
  readonly hello: Uint8Array
  readonly certificate: Statement
  readonly signature: Uint8Array
}

/** Why authentication failed. */
export interface AuthFailure {
  readonly reason: 'not-proven' | 'revoked' | 'expired'
  readonly text: string
  /** With `revoked`: the signed proof of that, which is all that a revoked party is given (J13). */
  readonly revocation?: Statement
}

/** The certificate that authenticated a name, or why authentication failed, with a void certificate. */
export type AuthResult =
  | { readonly ok: true; readonly certificate: Certificate }
  | ({ readonly ok: false; readonly certificate?: Certificate } & AuthFailure)

/** The cache of verified certificates is cleared when it reaches this size. */
const MAX_CACHED_CERTIFICATES = 1024

export class PeerAuthenticator {
  /** Our own certificate. */
  readonly own: Certificate
  readonly revocations: RevocationList
  /** True if a proven member has refused our certificate as expired, and none has accepted it since. */
  isRefusedAsExpired = false
  readonly #identity: LocalCredentials
  /** Certificates with a valid signature, keyed by their bytes. Every handshake presents one again. */
  readonly #verified = new Map<string, Certificate>()

  /** Throws when the certificate is not for this mesh. */
  constructor(identity: LocalCredentials) {
    const own = readCertificate(identity.statement, identity.issuer)
    if (own === undefined) throw new Error('The certificate of this node or client is not valid')
    this.own = own
    this.revocations = new RevocationList(identity.issuer)
    this.#identity = identity
  }

  /** The wall clock, by which certificates expire. */
  get now(): number {
    return this.#identity.now()
  }

  /**
   * Why this member stands down (J13), if it does. Expiry needs two clocks that agree, so that one wrong
   * clock evicts nobody. A client does not stand down: it ends when its node refuses it (H3).
   */
  get whyStoodDown(): AuthFailure | undefined {
    const { own } = this
    const isProven = this.isRefusedAsExpired || this.revocations.voiding(own) !== undefined
    return own.role === 'node' && isProven ? this.whyVoid(own) : undefined
  }

  /** Returns the nonce that a dialer must sign, and the local certificate. */
  challenge(connection: ConnectionId): { readonly nonce: Uint8Array; readonly certificate: Statement } {
    return { nonce: this.#identity.nonceFor(connection), certificate: this.#identity.statement }
  }

  /** Verifies the callee's certificate. The dialer does this before it reveals its own identity. */
  verifyCallee(dialed: PublicKey, name: string, certificate: Statement): AuthResult {
    const result = this.#checkCertificate('node', name, certificate)
    // Certificates are public, so even a void one says nothing about a callee with another key.
    if (result.certificate === undefined || result.certificate.curveKey === dialed) return result
    return refused(`the certificate of "${name}" has another key than the one that was dialed`)
  }

  /** Signs a HELLO for the callee whose key is `dialed`. */
  greet(dialed: PublicKey, nonce: Uint8Array, hello: Uint8Array): Proof {
    const { sign, statement } = this.#identity
    return { hello, certificate: statement, signature: sign(signedBytes(dialed, nonce, hello)) }
  }

  /** Verifies, on the callee's side, that `proof` authenticates the role and name in a HELLO. */
  verifyCaller(connection: ConnectionId, role: Role, name: string, proof: Proof | undefined): AuthResult {
    if (proof === undefined) return refused('it has no certificate')
    const result = this.#checkCertificate(role, name, proof.certificate)
    if (!result.ok) return result
    const { issuer, nonceFor } = this.#identity
    const bytes = signedBytes(this.own.curveKey, nonceFor(connection), proof.hello)
    if (issuer.verify(result.certificate.signingKey, proof.signature, bytes)) return result
    return refused('its signature is not for this handshake')
  }

  /** Returns the failure if the certificate is revoked or expired, or undefined if it is valid. */
  whyVoid(certificate: Certificate): AuthFailure | undefined {
    const { name, role, until = Number.POSITIVE_INFINITY } = certificate
    const now = this.#identity.now()
    const help = `invite it again: zmqnet keys invite '${name}'${role === 'client' ? ' --client' : ''}`
    const revocation = this.revocations.voiding(certificate)
    if (revocation !== undefined)
      return { reason: 'revoked', text: `the certificate of "${name}" was revoked; ${help}`, revocation }
    if (now < until) return undefined
    const text = `the certificate of "${name}" expired at ${iso(until)}, and the time here is ${iso(now)}`
    return { reason: 'expired', text: `${text}; renew it: ${formatRenewal(name)}` }
  }

  #checkCertificate(role: Role, name: string, statement: Statement): AuthResult {
    const bytes = Buffer.from(statement).toString('latin1')
    const certificate = this.#verified.get(bytes) ?? readCertificate(statement, this.#identity.issuer)
    if (certificate === undefined) return refused('its certificate is of another authority or network')
    if (this.#verified.size >= MAX_CACHED_CERTIFICATES) this.#verified.clear()
    this.#verified.set(bytes, certificate)
    const why = this.whyVoid(certificate)
    if (why !== undefined) return { ok: false, certificate, ...why }
    if (certificate.role !== role)
      return refused(`its invitation is for a ${certificate.role}, and it came as a ${role}`)
    if (isName(name) && covers(certificate.name, name)) return { ok: true, certificate }
    return refused(`its invitation is for "${certificate.name}", not for "${name}"`)
  }
}

function signedBytes(dialed: PublicKey, nonce: Uint8Array, hello: Uint8Array): Uint8Array {
  return labelled('zmqnet hello 1', Buffer.from(dialed, 'base64url'), nonce, hello)
}

function refused(text: string): AuthResult {
  return { ok: false, reason: 'not-proven', text }
}

function iso(ms: number): string {
  return new Date(ms).toISOString()
}
