/**
 * Checks the request to renew an invitation. A renewal keeps the key and `issued`, so that each revocation
 * ends all certificates of that key. It cannot take anything away, because the old certificate stays valid.
 */

import { configError } from '../base/config-error.ts'
import { type Certificate, type Issuer, readCertificate } from '../core/security/certificate.ts'
import { readInvitation } from '../core/security/invitation.ts'
import type { RevocationList } from '../core/security/revocations.ts'
import type { Scopes } from '../core/wire/built-in-verbs.ts'
import { derive, signerOf } from './keys.ts'

const NEW_KEY = 'needs a new key: invite it anew, and revoke the old invitation'

/** What the operator has stated. Undefined keeps what the old certificate has. */
interface Stated {
  readonly name: string
  readonly client: boolean | undefined
  readonly allow: readonly string[] | undefined
  readonly scopes: Scopes | undefined
}

export function refuseRenewal(name: string, why: string): never {
  throw configError(`The invitation of "${name}" cannot be renewed: ${why}`)
}

/** Anyone can sign the outer line, so only a certificate of `issuer`, and its own secret, are believed. */
export function verifyRenewal(
  line: string,
  { name, client, allow, scopes }: Stated,
  { issuer, revocations }: { issuer: Issuer; revocations: RevocationList },
): { readonly old: Certificate; readonly secret: string; readonly seeds: readonly string[] } {
  const result = readInvitation(String(line), issuer.verify)
  if (!result.ok) refuseRenewal(name, `the old one ${result.message}`)
  const { certificate, secret, seeds } = result.invitation
  const old = readCertificate(certificate, issuer)
  if (old === undefined) refuseRenewal(name, 'the old one is of another authority')
  if (signerOf(derive(secret, 'sign')).publicKey !== old.signingKey)
    refuseRenewal(name, 'the secret of the old one does not match its certificate')
  if (old.name !== name) refuseRenewal(name, `the old one is for "${old.name}"`)
  if (revocations.voiding(old) !== undefined)
    refuseRenewal(name, 'it is revoked; invite it anew, with a new key')
  if (client === (old.role === 'node'))
    refuseRenewal(name, `it is for a ${old.role}, and another role ${NEW_KEY}`)
  const stated = { allow: allow ?? old.allow, ...(scopes ?? old.scopes) }
  if (listRights(stated) !== listRights({ allow: old.allow, ...old.scopes }))
    refuseRenewal(name, `a change of its rights ${NEW_KEY}`)
  return { old, secret, seeds }
}

/** `latest` is the last certificate of the key. Without `wanted`, its lifetime begins again. */
export function chooseEnd(
  latest: Pick<Certificate, 'name' | 'issued' | 'renewed' | 'until'>,
  wanted: number | undefined,
  now: number,
): number {
  const { name, issued, renewed = issued, until = Number.POSITIVE_INFINITY } = latest
  const end = wanted ?? Math.max(until, now + until - renewed)
  if (end < until) refuseRenewal(name, `an earlier expiry ${NEW_KEY}`)
  if (end <= now) refuseRenewal(name, 'it would not be valid; give an expiry in the future (--until)')
  return end
}

function listRights(rights: Readonly<Record<string, readonly string[] | undefined>>): string {
  const all = Object.entries(rights).flatMap(([kind, names = []]) =>
    [names].flat().map((name) => `${kind} ${name}`),
  )
  return JSON.stringify([...new Set(all)].sort())
}
