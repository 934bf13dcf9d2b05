/** Who holds which invitation. All keys follow from the seed, so that a run repeats exactly. */

import { readInvitation } from '../../../src/core/security/invitation.ts'
import type { Authority, Invitee } from '../../../src/keys/authority.ts'
import { type RevocationStore, readInvite } from '../../../src/keys/invite.ts'
import { verifySignature } from '../../../src/keys/keys.ts'
import { authorityOf } from '../../../src/sim/keys.ts'

export const NETWORK = 'sim'
/** The former member, and its host. */
export const FORMER = 'former'
/** The valid members that are there from the start. */
export const FOUNDERS = ['alpha', 'bravo', 'charlie']
/** A valid member that never runs. A peers file lists it at the former member's address. */
export const ABSENT = 'absent'
/** A valid member that starts late. The same file lists it there too, so its entry is out of date. */
export const NEWCOMER = 'newcomer'
/** A name that only the former member's messages have. */
export const INVENTED = 'invented'

export class Invitations {
  readonly authority: Authority
  /** The authority of another mesh with the same network name. */
  readonly otherAuthority: Authority
  /** It signs with the same key as `authority`. */
  readonly otherNetwork: Authority
  /** The revocation that voids the former member, once there is one. */
  revocation: Uint8Array | undefined
  /** Whether the invitations of valid processes were issued before the revocation, and so lack it. */
  areOld = false
  /** The authority as it was before the revocation. */
  readonly #earlier: Authority
  #formerLine = ''
  readonly #keys = new Map<string, string>()

  constructor(seed: number) {
    this.authority = authorityOf(seed, NETWORK)
    this.otherAuthority = authorityOf(seed + 2 ** 31, NETWORK)
    this.otherNetwork = authorityOf(seed, 'other')
    // Each member knows this revocation, and must not show it to the former member.
    this.authority.revoke('retired')
    this.#earlier = authorityOf(seed, NETWORK)
    this.#earlier.revoke('retired')
  }

  inviteFormer(authority: Authority, options?: Invitee): void {
    this.#formerLine = authority.invite(FORMER, options).line
  }

  /** Each invitation that is issued from now on has the revocation, unless `areOld` is set. */
  revokeFormer(): Uint8Array {
    this.revocation = this.authority.revoke(FORMER)
    return this.revocation
  }

  securityOf(name: string, role: 'node' | 'client', store?: RevocationStore) {
    const invite = this.#lineOf(name, role === 'client' ? { client: true, allow: ['*'] } : {})
    return readInvite(role, { invite, store: store ?? { load: () => [], save: () => {} } }, {})
  }

  /** The certificate that this node shows to each dialer. */
  certificateOf(name: string): Uint8Array {
    return readInvitation(this.#lineOf(name), verifySignature).invitation.certificate
  }

  keyOf(name: string): string {
    if (!this.#keys.has(name)) this.#keys.set(name, this.securityOf(name, 'node').certificate.curveKey)
    return this.#keys.get(name)
  }

  addressOf(name: string): string {
    return `${this.keyOf(name)}@tcp://${name}:7000`
  }

  #lineOf(name: string, options?: Invitee): string {
    if (name === FORMER) return this.#formerLine
    return (this.areOld ? this.#earlier : this.authority).invite(name, options).line
  }
}
