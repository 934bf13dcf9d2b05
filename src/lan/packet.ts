/**
 * Encodes and decodes LAN discovery packets: multicast DNS (RFC 6762) with DNS-SD records (RFC 6763), so
 * browsers such as avahi-browse also list the nodes. `search.ts` decides when to send them.
 *
 * A packet describes at most one node, its sender. Anyone can send one, so its content is untrusted.
 */

import { createHash } from 'node:crypto'
import { type Answer, AUTHORITATIVE_ANSWER, encode, type Packet } from 'dns-packet'
import { isCount } from '../base/shapes.ts'
import { isName } from '../core/wire/names.ts'
import { decodePacket } from './records.ts'

/** A node's description of itself. */
export interface Announcement {
  readonly name: string
  readonly network: string
  readonly incarnation: number
  /** Membership hash, equal for nodes that know the same members (M2). */
  readonly hash: number
  readonly port: number
  /** The public key in a secure mesh; otherwise empty. */
  readonly key: string
}

/** A received packet. */
export type LanPacket =
  | { readonly kind: 'announcement'; readonly announcement: Announcement }
  /** A query from a node that knows no other member. The label may not be the full network name. */
  | { readonly kind: 'question'; readonly networkLabel: string }
  /** A query for `names` from a browser such as avahi-browse, which already has the `known` instances. */
  | { readonly kind: 'browse'; readonly names: readonly string[]; readonly known: readonly string[] }

const SERVICE = '_zmqnet._tcp.local'
/** The DNS-SD name that enumerates all service types. */
const ALL_SERVICES = '_services._dns-sd._udp.local'
const SUBTYPE = `._sub.${SERVICE}`
const TTL_SECONDS = 120
/** Maximum size of a multicast DNS packet (RFC 6762, section 17). */
const MAX_PACKET_BYTES = 9000
const MAX_LABEL_BYTES = 63
const MAX_KEY_CHARACTERS = 64
const DIGEST_CHARACTERS = 10
/** Every name that a node answers for contains one of these words. DNS names are case-insensitive. */
const PREFILTER = /zmqnet|_dns-sd/i

/**
 * Converts a name to one DNS label. All releases query for their network by this label, so the mapping must
 * not change. Collisions are harmless, because the answer carries the full name.
 */
export function labelOf(name: string): string {
  return name
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '-')
    .slice(0, MAX_LABEL_BYTES)
}

/** Encodes a query for the nodes of `network`. */
export function encodeQuestion(network: string): Uint8Array {
  return encode({ type: 'query', questions: [{ name: labelOf(network) + SUBTYPE, type: 'PTR' }] })
}

/** Encodes a query for the nodes of all networks, as a DNS-SD browser sends it. */
export function encodeBrowse(): Uint8Array {
  return encode({ type: 'query', questions: [{ name: SERVICE, type: 'PTR' }] })
}

/** Encodes a node's announcement. `address` is its address on the interface that sends the packet. */
export function encodeAnnouncement(self: Announcement, address: string, isLeaving = false): Uint8Array {
  const { pointers, own } = recordsOf(self, [address], isLeaving ? 0 : TTL_SECONDS)
  return encode({ type: 'response', flags: AUTHORITATIVE_ANSWER, answers: pointers, additionals: own })
}

/**
 * Encodes the response to a DNS-SD browser. The browser may have asked for any record and either IP version,
 * and expects the records in the answer section (RFC 6762, sections 6 and 6.2).
 */
export function encodeAnswer(self: Announcement, addresses: readonly string[]): Uint8Array {
  const { pointers, own } = recordsOf(self, addresses, TTL_SECONDS)
  return encode({ type: 'response', flags: AUTHORITATIVE_ANSWER, answers: [...pointers, ...own] })
}

function recordsOf(
  self: Announcement,
  addresses: readonly string[],
  ttl: number,
): { readonly pointers: Answer[]; readonly own: Answer[] } {
  const { name, network, incarnation, hash, port, key } = self
  const instance = instanceOf(self)
  const target = hostOf(self)
  const txtFields = Object.entries({ name, network, incarnation, hash, ...(key === '' ? {} : { key }) })
  const pointers = [
    [ALL_SERVICES, SERVICE],
    [SERVICE, instance],
    [labelOf(network) + SUBTYPE, instance],
  ].map(([from = '', data = '']): Answer => ({ name: from, type: 'PTR', ttl, data }))
  // The remaining records are unique to this node, so they set the cache-flush bit.
  const unique = { ttl, flush: true }
  const own: Answer[] = [
    { ...unique, name: instance, type: 'SRV', data: { port, target } },
    { ...unique, name: instance, type: 'TXT', data: txtFields.map(([field, value]) => `${field}=${value}`) },
  ]
  for (const host of addresses.map((address) => address.replace(/%.*/, '')))
    own.push({ ...unique, name: target, type: host.includes(':') ? 'AAAA' : 'A', data: host })
  return { pointers, own }
}

/** Decodes a packet. Returns undefined if it is malformed or unrelated (other programs share the port). */
export function readLanPacket(bytes: Uint8Array): LanPacket | undefined {
  if (bytes.length > MAX_PACKET_BYTES) return undefined
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (!PREFILTER.test(buffer.toString('latin1'))) return undefined
  try {
    const packet = decodePacket(buffer)
    return packet.type === 'response' ? readAnnouncement(packet) : readQuestion(packet)
  } catch {
    return undefined
  }
}

/** True if a browser's query covers this node, and the browser does not already know it. */
export function isWanted(self: Announcement, names: readonly string[], known: readonly string[]): boolean {
  const instance = instanceOf(self)
  if (names.includes(instance) || names.includes(hostOf(self))) return true
  const lists = [SERVICE, ALL_SERVICES, labelOf(self.network) + SUBTYPE]
  return lists.some((list) => names.includes(list)) && !known.includes(instance)
}

/**
 * Returns the DNS-SD instance name, which includes the network because node names are unique only within one.
 * A label is short and has no dots, so it may be ambiguous. In that case it ends with a digest of name and
 * network, after a "~", which no name contains.
 */
function instanceOf({ name, network }: Announcement): string {
  const whole = `${name}--${network}`
  const label = labelOf(whole)
  if (label === whole && whole.indexOf('--') === whole.lastIndexOf('--')) return `${label}.${SERVICE}`
  const digest = createHash('sha256').update(`${name} ${network}`).digest('hex').slice(0, DIGEST_CHARACTERS)
  return `${label.slice(0, MAX_LABEL_BYTES - DIGEST_CHARACTERS - 1)}~${digest}.${SERVICE}`
}

/** Returns a unique host name. Using the machine's would conflict with its owner, such as avahi. */
function hostOf({ incarnation }: Announcement): string {
  return `zmqnet-${incarnation.toString(36)}.local`
}

function readQuestion({ questions = [], answers = [] }: Packet): LanPacket {
  const names = questions.map(({ name }) => name.toLowerCase())
  // A node sends one question. A browser may send several in one packet, and expects an answer to each.
  const [subtype = ''] = names
  if (names.length === 1 && subtype.endsWith(SUBTYPE))
    return { kind: 'question', networkLabel: subtype.slice(0, -SUBTYPE.length) }
  const known = answers.flatMap((answer) => {
    // RFC 6762, section 7.1: a record past half its TTL does not count as a known answer.
    return answer.type === 'PTR' && (answer.ttl ?? 0) > TTL_SECONDS / 2 ? [answer.data.toLowerCase()] : []
  })
  return { kind: 'browse', names, known }
}

function readAnnouncement({ answers = [], additionals = [] }: Packet): LanPacket | undefined {
  const records = [...answers, ...additionals]
  const service = records.find((record) => record.type === 'SRV' && record.name.endsWith(SERVICE))
  const text = records.find((record) => record.type === 'TXT' && record.name === service?.name)
  if (service?.type !== 'SRV' || text?.type !== 'TXT' || service.ttl === 0) return undefined
  const lines = Array.isArray(text.data) ? text.data : [text.data]
  const txtFields = new Map(lines.map((line) => splitOnce(String(line))))
  const { port } = service.data
  const [name = '', network = '', key = ''] = ['name', 'network', 'key'].map((field) => txtFields.get(field))
  const [incarnation, hash] = ['incarnation', 'hash'].map((field) =>
    Number(txtFields.get(field) || Number.NaN),
  )
  if (!isName(name) || !isName(network) || port === 0 || !isCount(incarnation) || !isCount(hash))
    return undefined
  if (key.length > MAX_KEY_CHARACTERS || !/^[\w-]*$/.test(key)) return undefined
  return { kind: 'announcement', announcement: { name, network, incarnation, hash, port, key } }
}

function splitOnce(line: string): [string, string] {
  const end = line.indexOf('=')
  return end < 0 ? [line, ''] : [line.slice(0, end), line.slice(end + 1)]
}
