/**
 * The certificate authority of a secure mesh: it invites nodes and clients, and revokes their certificates.
 * Its whole state is one file, which does not belong on the nodes: anyone who has it can issue invitations.
 */

import { configError } from '../base/config-error.ts'
import { addressOf, dialEndpoint, parseAddress } from '../base/endpoint.ts'
import { foldName } from '../base/text.ts'
import {
  type Certificate,
  covers,
  type Issuer,
  type Sign,
  signStatement,
} from '../core/security/certificate.ts'
import { writeInvitation } from '../core/security/invitation.ts'
import { RevocationList } from '../core/security/revocations.ts'
import { scopesIn, validateScopes } from '../core/security/scopes.ts'
import type { Scopes } from '../core/wire/built-in-verbs.ts'
import { MAX_REVOCATIONS, MAX_STATEMENT_BYTES } from '../core/wire/limits.ts'
import { isName, NAME_RULE } from '../core/wire/names.ts'
import { KnownOptionNames } from '../mistakes.ts'
import { curvePairOf, derive, newSecret, signerOf, verifySignature } from './keys.ts'
import { chooseEnd, refuseRenewal, verifyRenewal } from './renewal.ts'

/** Options of `Authority.invite`: the invitee's role, address, permissions and expiry. */
export interface Invitee extends Scopes {
  /** The "host:port" at which others reach the node. All later invitations include it as a seed. */
  readonly address?: string | undefined
  /** Invites a client instead of a node. Default false. */
  readonly client?: boolean | undefined
  /**
   * What a client may use: verbs, prefixes such as "images.*", and the keywords in
   * docs/reference/security.md. Default: "message", "status" and "services", or nothing if a scope is given.
   * Every client may ping.
   */
  readonly allow?: readonly string[] | undefined
  /**
   * When the invitation expires, in milliseconds since 1970. Default: never. A renewal lasts as long again,
   * and drops its end only for Infinity.
   */
  readonly until?: number | undefined
  /**
   * The line of an earlier invitation with this name, which may have expired. The result keeps its key, role
   * and rights, and has a later expiry and today's seeds.
   */
  readonly renew?: string | undefined
}

const OPTIONS = new KnownOptionNames(
  'invite()',
  'address client allow until renew publish subscribe read write group jobs',
)

/** The address and public key of an invited node. */
interface Seed {
  readonly name: string
  readonly issued: number
  readonly key: string
  readonly address: string
  /** From when invitations list the seed, if a renewal has set its address. Default: `issued`. */
  readonly since?: number | undefined
}

/** The result of `Authority.invite`. */
export interface NewInvitation {
  readonly line: string
  /** When its key was first invited, in milliseconds since 1970. */
  readonly issued: number
  /** The names of the valid invitations whose last current seed this one replaces, if any. Renew them. */
  readonly stranded?: readonly string[]
}

/** An invitation that an authority has issued. Times are in milliseconds since 1970. */
export interface Invited {
  /** The invited name or pattern, such as "alpha" or "worker-*". */
  readonly name: string
  readonly role: 'node' | 'client'
  readonly issued: number
  /** The time of the last renewal. */
  readonly renewed?: number | undefined
  readonly until?: number | undefined
  readonly address?: string | undefined
  /** The verbs that a client may use. */
  readonly allow?: readonly string[] | undefined
  /** The topics, keys and jobs that a client may use. Absent if it was invited without scopes. */
  readonly scopes?: Scopes | undefined
}

/** The invitations and revocations that an authority has on record. */
export interface Roster {
  /** Sorted by name, then oldest first. */
  readonly invited: readonly (Invited & { readonly state: 'valid' | 'expired' | 'revoked' })[]
  /** Each entry revokes the invitations for `name` that were issued at or before `before`. */
  readonly revoked: readonly { readonly name: string; readonly before: number }[]
}

interface AuthorityFile {
  readonly network: string
  readonly secret: string
  readonly seeds: readonly Seed[]
  readonly revocations: readonly string[]
  /** Absent in files written by 0.2. */
  readonly invited?: readonly Invited[]
}

/** An authority's source of secrets and time. Only the simulator replaces the default. */
export interface AuthorityDeps {
  /** Returns the secret for a new invitation for `name`. */
  readonly secret: (name: string) => string
  readonly now: () => number
}

const REAL: AuthorityDeps = { secret: newSecret, now: () => Date.now() }

/** With more seeds, an invitation would not fit into an environment variable. */
const MAX_SEEDS = 64
/** Maximum invitations on record. The oldest record is evicted, but its invitation stays valid. */
const MAX_INVITED = 10_000

export const DEFAULT_CLIENT_ALLOW: readonly string[] = ['message', 'status', 'services']

/** Invites nodes and clients to a secure mesh, and revokes them. `zmqnet keys` does the same. */
export class Authority {
  readonly network: string
  readonly #secret: string
  readonly #signing: { readonly publicKey: string; readonly sign: Sign }
  readonly #issuer: Issuer
  readonly #revocations: RevocationList
  readonly #source: AuthorityDeps
  #seeds: readonly Seed[]
  #invited: readonly Invited[]

  private constructor(
    { network, secret, seeds, revocations, invited = [] }: AuthorityFile,
    source: AuthorityDeps,
  ) {
    this.#source = source
    this.network = network
    this.#secret = secret
    this.#signing = signerOf(derive(secret, 'authority'))
    this.#issuer = { authority: this.#signing.publicKey, network, verify: verifySignature }
    this.#revocations = new RevocationList(this.#issuer)
    for (const text of revocations) this.#revocations.learn(Buffer.from(text, 'base64url'))
    this.#seeds = seeds
    if (!invited.every(({ name, issued }) => typeof name === 'string' && Number.isFinite(issued)))
      throw configError('The list of invitations is damaged')
    const unrecorded = seeds
      .filter((seed) => !invited.some(({ name, issued }) => name === seed.name && issued === seed.issued))
      .map(({ name, issued, address }): Invited => ({ name, role: 'node', issued, address }))
    this.#invited = [...unrecorded, ...invited]
  }

  /** Creates an authority. Throws a ZmqnetError of code CONFIG if the network name is invalid. */
  static create(name: string): Authority {
    const network = foldName(name)
    if (!isName(network)) throw configError(`"${network}" cannot name a network: a name has ${NAME_RULE}`)
    return new Authority({ network, secret: newSecret(), seeds: [], revocations: [] }, REAL)
  }

  /** Parses the text of an authority file. Throws a ZmqnetError of code CONFIG if it is invalid. */
  static parse(text: string, /** @internal */ source: AuthorityDeps = REAL): Authority {
    try {
      return new Authority(JSON.parse(text) as AuthorityFile, source)
    } catch {
      // Omit the cause, which could contain the secret.
      throw configError('This is not the file of an authority, or it is damaged')
    }
  }

  /** Returns the text of the authority file, which contains the secret. */
  toFile(): string {
    const revocations = this.#revocations.statements.map((each) => Buffer.from(each).toString('base64url'))
    const content: AuthorityFile = {
      network: this.network,
      secret: this.#secret,
      seeds: this.#seeds,
      revocations,
      invited: this.#invited,
    }
    return `${JSON.stringify(content, null, 2)}\n`
  }

  /** The addresses of invited nodes, as `KEY@host:port`. */
  get seeds(): readonly string[] {
    return this.#seeds.map(({ key, address }) => `${key}@${address}`)
  }

  /**
   * Returns the recorded invitations and revocations, without any secrets. `now` (default: the current time)
   * determines which invitations have expired.
   */
  list(now: number = this.#source.now()): Roster {
    const stateOf = ({ name, issued, until = Number.POSITIVE_INFINITY }: Invited) =>
      issued <= this.#revocations.voidUntil(name) ? 'revoked' : now < until ? 'valid' : 'expired'
    const invited = this.#invited
      .map((each) => ({ ...each, state: stateOf(each) }) as const)
      .sort((a, b) => (a.name === b.name ? a.issued - b.issued : a.name < b.name ? -1 : 1))
    return { invited, revoked: this.#revocations.entries }
  }

  /**
   * Invites a node or client. If the name ends in `*`, several nodes can share the invitation, each with a
   * name that has this prefix. Throws a ZmqnetError of code CONFIG if a scope is invalid or overridden by
   * `allow`, if the certificate exceeds 4 KiB, or if `renew` is revoked or contradicts the other options.
   */
  invite(invited: string, options: Invitee = {}): NewInvitation {
    const name = patternOf(invited)
    OPTIONS.checkKeys(options)
    const { until, renew } = options
    if (typeof (until ?? 0) !== 'number' || Number.isNaN(until))
      throw configError(`"${name}" cannot be invited: give "until" in milliseconds, such as date.getTime()`)
    const seeds = this.#seeds
    const made = renew === undefined ? this.#create(name, options) : this.#renew(name, renew, options)
    const stranded = this.#findStranded(seeds).filter((each) => each !== name)
    return stranded.length === 0 ? made : { ...made, stranded }
  }

  #create(name: string, options: Invitee): NewInvitation {
    const { client = false } = options
    const until = toEnd(options.until)
    const scopes = scopesIn(options)
    const allow = client ? (options.allow ?? (scopes ? [] : DEFAULT_CLIENT_ALLOW)) : undefined
    const error = scopes && validateScopes(scopes, allow)
    if (error !== undefined) throw configError(`"${name}" cannot be invited: ${error}`)
    const secret = this.#source.secret(name)
    const curveKey = curvePairOf(derive(secret, 'curve')).publicKey
    // Must be later than the last revocation of this name, even if the clock was set back.
    const issued = Math.max(this.#source.now(), this.#revocations.voidUntil(name) + 1)
    if (!client) this.#addSeed({ name, issued, key: curveKey }, options.address)
    const certificate: Certificate = {
      network: this.network,
      role: client ? 'client' : 'node',
      name,
      signingKey: signerOf(derive(secret, 'sign')).publicKey,
      curveKey,
      issued,
      until,
      allow,
      scopes,
    }
    const line = this.#write(secret, this.#sign(certificate), this.seeds)
    this.#record(certificate, this.#seeds.find((seed) => seed.key === curveKey)?.address)
    return { line, issued }
  }

  #renew(name: string, oldLine: string, options: Invitee): NewInvitation {
    const stated = { name, client: options.client, allow: options.allow, scopes: scopesIn(options) }
    const { old, secret, seeds } = verifyRenewal(oldLine, stated, {
      issuer: this.#issuer,
      revocations: this.#revocations,
    })
    const { issued, role, curveKey: key } = old
    const record = this.#invited.find(
      (each) => each.name === name && each.issued === issued && each.role === role,
    )
    if (record === undefined && !(role === 'node' && options.address)) this.#checkSeedsStay(old, seeds)
    // The file may predate the last renewal, and the record may come from a backup.
    const latest = record && (record.renewed ?? 0) > (old.renewed ?? 0) ? record : old
    const renewed = this.#source.now()
    const certificate = { ...old, renewed, until: toEnd(chooseEnd(latest, options.until, renewed)) }
    const signed = this.#sign(certificate)
    const address =
      role === 'node' && options.address !== undefined ? normalizeAddress(options.address) : record?.address
    const own = address === undefined ? [] : [`${key}@${address}`]
    if (role === 'node' && options.address !== undefined && !this.seeds.includes(`${key}@${address}`)) {
      const rivals = this.#seeds.filter(
        (seed) => seed.key !== key && (seed.name === name || seed.address === address),
      )
      const later = rivals.find((seed) => seed.issued >= issued)
      if (later !== undefined)
        refuseRenewal(name, `a later key of "${later.name}" is the seed at ${later.address}`)
      this.#addSeed({ name, issued, key, since: renewed }, address)
    }
    this.#invited = this.#invited.filter((each) => each !== record)
    this.#record(certificate, address)
    // A node reads its own address from the seeds, also if a later key has replaced it there.
    return { line: this.#write(secret, signed, [...new Set([...this.seeds, ...own])]), issued }
  }

  /** A backup from before an invitation may lack its seeds. A seed newer than the file replaces them. */
  #checkSeedsStay({ name, curveKey, issued, renewed = issued }: Certificate, seeds: readonly string[]): void {
    const lost = seeds.filter((seed) => !this.seeds.includes(seed))
    const hasNewer = this.#seeds.some((seed) => (seed.since ?? seed.issued) > renewed)
    const losesAddress = lost.some((seed) => seed.startsWith(`${curveKey}@`))
    if (!losesAddress && (hasNewer || lost.length < Math.max(1, seeds.length))) return
    const loss = `it would lose ${losesAddress ? 'its address' : 'all its seeds'}`
    const remedy = 'use the latest authority file, or first renew each seed with its --address'
    refuseRenewal(name, `the authority has no record of it, so ${loss}; ${remedy}`)
  }

  #sign(certificate: Certificate): Uint8Array {
    const { name } = certificate
    const signed = signStatement('zmqnet certificate 1', certificate, this.#signing.sign)
    if (signed.length > MAX_STATEMENT_BYTES)
      throw configError(
        `"${name}" cannot be invited: its certificate would have ${signed.length} bytes, and the limit is ` +
          `${MAX_STATEMENT_BYTES}; use fewer or shorter verbs and scopes`,
      )
    return signed
  }

  #write(secret: string, certificate: Uint8Array, seeds: readonly string[]): string {
    const { sign, publicKey: authority } = this.#signing
    const [gate, revocations] = [derive(this.#secret, 'gate'), this.#revocations.statements]
    return writeInvitation({ authority, gate, secret, certificate, seeds, revocations }, sign)
  }

  #record(
    { name, role, issued, renewed, until, allow, scopes }: Certificate,
    address: string | undefined,
  ): void {
    const record = {
      name,
      role,
      issued,
      until,
      address,
      allow,
      ...(scopes && { scopes }),
      ...(renewed && { renewed }),
    }
    this.#invited = [...this.#invited, record].slice(-MAX_INVITED)
  }

  /** An invitation lists the seeds that are older than it, so only the oldest one that is left matters. */
  #findStranded(before: readonly Seed[]): string[] {
    const oldest = (seeds: readonly Seed[]): number =>
      Math.min(...seeds.map(({ issued, since }) => since ?? issued))
    const [from, to] = [oldest(before), oldest(before.filter((seed) => this.#seeds.includes(seed)))]
    const stranded = (from < to ? this.list().invited : []).filter(
      ({ state, issued, renewed = issued }) => state === 'valid' && renewed >= from && renewed < to,
    )
    return [...new Set(stranded.map(({ name }) => name))]
  }

  /**
   * Revokes the invitations for a name that were issued at or before `before` (milliseconds since 1970;
   * default: now). Returns the signed revocation to send to the members.
   */
  revoke(revoked: string, before: number = this.#source.now()): Uint8Array {
    const name = patternOf(revoked)
    const content = { network: this.network, name, before }
    const statement = signStatement('zmqnet revocation 1', content, this.#signing.sign)
    this.#revocations.learn(statement)
    if (this.#revocations.voidUntil(name) < before)
      throw configError(
        `There are ${MAX_REVOCATIONS} revocations already: revoke several at once ("worker-*")`,
      )
    this.#seeds = this.#seeds.filter((seed) => !covers(name, seed.name) || seed.issued > before)
    return statement
  }

  /**
   * Records a node as a seed. A re-invited node gets a new key, but keeps its address unless one is given.
   */
  #addSeed(node: Omit<Seed, 'address'>, given: string | undefined): void {
    const { name } = node
    const address =
      given === undefined ? this.#seeds.find((seed) => seed.name === name)?.address : normalizeAddress(given)
    const others = this.#seeds.filter((seed) => seed.name !== name && seed.address !== address)
    this.#seeds = address === undefined ? others : [...others, { ...node, address }].slice(-MAX_SEEDS)
  }
}

// esbuild renames a class that names itself.
Object.defineProperty(Authority, 'name', { value: 'Authority' })

/** JSON has no Infinity. */
function toEnd(until: number | undefined): number | undefined {
  return until === Number.POSITIVE_INFINITY ? undefined : until
}

function normalizeAddress(text: string): string {
  const result = parseAddress(text)
  if (result.ok) return addressOf(dialEndpoint(result.address))
  throw configError(`The address of the node: ${result.message}`)
}

function patternOf(given: string): string {
  const name = foldName(given)
  if (name === '*' || isName(name.replace(/\*$/, ''))) return name
  throw configError(`"${name}" cannot be invited: a name has ${NAME_RULE}, and may end in "*"`)
}
