/**
 * The revocations known to a node (J6). They arrive from invitations, peers and users, in any order and
 * possibly duplicated or outdated, and all members must converge on the same set. A revocation is therefore
 * kept only if no other one subsumes it; for a single name, that leaves the newest.
 *
 * A revocation arrives in a `zmqnet.revoke` call or in REVOCATIONS. `ProtocolCore.learn` then closes the
 * sessions and links that it invalidates and tells the clients, and keys/revocation-files.ts persists it.
 */

import { MAX_REVOCATIONS } from '../wire/limits.ts'
import {
  type Certificate,
  covers,
  type Issuer,
  type Revocation,
  readRevocation,
  type Statement,
} from './certificate.ts'

interface KnownRevocation extends Revocation {
  readonly statement: Statement
}

export class RevocationList {
  readonly #issuer: Issuer
  #known: readonly KnownRevocation[] = []
  /** Incremented whenever a revocation is added. */
  revision = 0
  /** The last revocation that did not fit. Its certificates stay valid here. */
  dropped: Revocation | undefined

  constructor(issuer: Issuer) {
    this.#issuer = issuer
  }

  /** All revocations exactly as signed, ordered by name. */
  get statements(): readonly Statement[] {
    return this.#known.map(({ statement }) => statement)
  }

  /** The name and cutoff time of each revocation, ordered by name. */
  get entries(): readonly Pick<Revocation, 'name' | 'before'>[] {
    return this.#known.map(({ name, before }) => ({ name, before }))
  }

  /** One string per revocation. Nodes that know the same revocations have equal summaries. */
  get summary(): readonly string[] {
    return this.#known.map(({ name, before }) => `${name} ${before}`)
  }

  /** Adds a revocation. Returns false if it is invalid or redundant, or if the list is full. */
  learn(statement: Statement): boolean {
    return this.learnAll([statement]).length > 0
  }

  /**
   * Returns the revocations that were added. Anybody may send revocations, so the first forged one ends the
   * list, which then costs one signature check instead of hundreds.
   */
  learnAll(statements: readonly Statement[]): readonly Statement[] {
    const added: Statement[] = []
    for (const statement of statements) {
      if (this.#known.some((known) => Buffer.compare(known.statement, statement) === 0)) continue
      const revocation = readRevocation(statement, this.#issuer)
      if (revocation === undefined) break
      if (this.#add({ ...revocation, statement })) added.push(statement)
    }
    return added
  }

  #add(revocation: KnownRevocation): boolean {
    if (this.#known.some((known) => subsumes(known, revocation))) return false
    const others = this.#known.filter((known) => !subsumes(revocation, known))
    if (others.length >= MAX_REVOCATIONS) {
      this.dropped = revocation
      return false
    }
    this.#known = [...others, revocation].sort((a, b) => (a.name < b.name ? -1 : 1))
    this.revision += 1
    return true
  }

  /** True if the revocation is valid and a known one subsumes it. */
  includes(statement: Statement): boolean {
    const revocation = readRevocation(statement, this.#issuer)
    return revocation !== undefined && this.#known.some((known) => subsumes(known, revocation))
  }

  /** Returns a revocation that voids the certificate, exactly as signed. */
  voiding({ name, issued }: Certificate): Statement | undefined {
    return this.#known.find((known) => covers(known.name, name) && issued <= known.before)?.statement
  }

  /** Returns the cutoff time: certificates for `name` issued at or before it are revoked. */
  voidUntil(name: string): number {
    const all = this.#known.filter((known) => covers(known.name, name))
    return Math.max(Number.NEGATIVE_INFINITY, ...all.map(({ before }) => before))
  }
}

/** Says why a revocation is not in force, and what to do. */
export function describeDropped({ name }: Revocation): string {
  const remedy = 'revoke several names at once, such as "worker-*", and then this one again'
  return `the revocation of "${name}" does not fit, because there are ${MAX_REVOCATIONS} already; ${remedy}`
}

/** True if `one` makes `other` redundant. */
function subsumes(one: Revocation, other: Revocation): boolean {
  return covers(one.name, other.name) && one.before >= other.before
}
