/**
 * An invitation is one line of text with everything a node or client needs to join a secure mesh (J1). The
 * authority signs the whole invitation, so a corrupted line is detected before it is used.
 */

import type { PublicKey } from '../../base/keys.ts'
import { unquoted } from '../../base/text.ts'
import { readStatement, type Sign, type Statement, signStatement, type Verify } from './certificate.ts'

/** Anyone with an invitation can assume its identity, so never expose `gate` or `secret`. */
export interface Invitation {
  /** The public key of the authority (Ed25519). */
  readonly authority: PublicKey
  /** The secret of the shared key pair that all nodes and clients dial with. */
  readonly gate: string
  /** The secret from which the certificate's key pairs are derived. */
  readonly secret: string
  readonly certificate: Statement
  /** Addresses of members, as `KEY@host:port`. */
  readonly seeds: readonly string[]
  readonly revocations: readonly Statement[]
}

export type InvitationResult =
  | { readonly ok: true; readonly invitation: Invitation }
  | { readonly ok: false; readonly message: string }

const PREFIX = 'zmqnet-invite-1.'
const LABEL = 'zmqnet invitation 1'
const KEY_BYTES = 32

/** True if the text is an invitation (possibly a corrupted one) rather than a file path. */
export function isInvitation(text: string): boolean {
  return normalize(text).startsWith('zmqnet-invite-')
}

export function writeInvitation(invitation: Invitation, sign: Sign): string {
  const { certificate, revocations } = invitation
  const content = { ...invitation, certificate: toText(certificate), revocations: revocations.map(toText) }
  return PREFIX + toText(signStatement(LABEL, content, sign))
}

/** Strips whitespace (mail programs wrap long lines), comments, quotes and a trailing comma. */
function normalize(text: string): string {
  return unquoted(
    text
      .replace(/(^|\s)(#|\/\/).*/g, '')
      .replace(/\s+/g, '')
      .replace(/,$/, ''),
  )
}

export function readInvitation(text: string, verify: Verify): InvitationResult {
  const line = normalize(text)
  if (line === '') return refuse('is empty')
  if (!isInvitation(line)) return refuse('is not a line that "zmqnet keys invite" printed')
  if (!line.startsWith(PREFIX) && line.length > PREFIX.length)
    return refuse('was made by another version of zmqnet')
  const statement = toBytes(line.slice(PREFIX.length))
  // The JSON contains a single object, so a complete invitation ends with its closing brace.
  if (statement.at(-1) !== '}'.charCodeAt(0)) return refuse('is cut short: copy the whole line')
  const content = readSelfSigned(statement, verify)
  if (content === undefined) return refuse('is damaged: copy it again')
  const { certificate, revocations } = content
  return {
    ok: true,
    invitation: { ...content, certificate: toBytes(certificate), revocations: revocations.map(toBytes) },
  }
}

/** The JSON form of an invitation. */
interface Content extends Omit<Invitation, 'certificate' | 'revocations'> {
  readonly certificate: string
  readonly revocations: readonly string[]
}

/** Verifies with the key inside the signed content, so this detects corruption but not forgery. */
function readSelfSigned(statement: Statement, verify: Verify): Content | undefined {
  const [, authority] = /"authority":"([\w-]+)"/.exec(Buffer.from(statement).toString('latin1')) ?? []
  if (authority === undefined) return undefined
  const content = readStatement(LABEL, statement, authority, verify)
  return isContent(content, authority) ? content : undefined
}

function isContent(value: unknown, signer: PublicKey): value is Content {
  const { authority, gate, secret, certificate, seeds, revocations } = Object(value)
  const isTextList = (list: unknown) => Array.isArray(list) && list.every((item) => typeof item === 'string')
  const hasTypes = [[gate, secret, certificate], seeds, revocations].every(isTextList)
  return hasTypes && authority === signer && toBytes(gate).length === KEY_BYTES
}

function refuse(message: string): InvitationResult {
  return { ok: false, message }
}

function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64url')
}

function toBytes(text: string): Uint8Array {
  return Buffer.from(text, 'base64url')
}
