/** The table of the shapes: the ways in which members and clients find and reach each other. */

import {
  addSecondAddress,
  allowOnlyOutbound,
  hideBehindBalancer,
  publishPorts,
  routeVirtualAddress,
  startBalancer,
  startHealthCheck,
  startSidecars,
} from './middleboxes.ts'
import {
  firstIpOf,
  type Host,
  MEMBERS,
  type Naming,
  type Network,
  numberOf,
  outerIpOf,
  SECOND_IP,
} from './network.ts'

type AddressOf = (member: Host) => string

export interface Shape extends Naming {
  /** The seeds of all members, or of each. */
  readonly seeds?: readonly string[] | Readonly<Record<string, readonly string[]>>
  /** The members have a peers file with these addresses, instead of seeds. */
  readonly peers?: AddressOf
  /** Each member has its own invitation, with this address. Otherwise they share one. */
  readonly invited?: AddressOf
  readonly advertise?: AddressOf
  readonly discover?: boolean
  /** The seed of two clients, a busy and an idle one. */
  readonly clientSeed?: string
  /** All processes run on the host of alpha. */
  readonly isOneHost?: boolean
  /** Alpha restarts at another address. */
  readonly moves?: boolean
  /** The uploader's link is fast until the upload begins. In other shapes, it is slow from the start. */
  readonly fallsSuddenly?: boolean
  /** The manual does not support the shape, so it is only judged by this finding of `doctor`. */
  readonly diagnosis?: string
  readonly setUp?: (network: Network) => void
  readonly afterMove?: (network: Network) => void
}

const byName: AddressOf = (member) => `${member}.lab:7001`
const byIp: AddressOf = (member) => `${firstIpOf(member)}:7001`
const onLocalhost: AddressOf = (member) => `localhost:700${numberOf(member)}`
const publishedIp: AddressOf = (member) => `${outerIpOf(member)}:17001`
const publishedName: AddressOf = (member) => `outer-${member}.lab:17001`

const FIRST_TWO = MEMBERS.slice(0, 2)
/** The members that never move. */
const LAST_TWO = MEMBERS.slice(1)
/** The name `workers` has the addresses of all members. */
const DNS_SEED = { seeds: ['workers:7001'], moves: true }
const VIRTUAL = { setUp: routeVirtualAddress, afterMove: routeVirtualAddress, moves: true }

export const SHAPES: Readonly<Record<string, Shape>> = {
  addresses: { seeds: FIRST_TWO.map(byIp), invited: byIp },
  'dns-seed': DNS_SEED,
  'dns-seed-a-aaaa': { ...DNS_SEED, hasIpv6: true },
  'peers-names': { peers: byName, invited: byName, moves: true },
  'peers-a-aaaa': { peers: byName, invited: byName, hasIpv6: true, moves: true },
  'peers-localhost': { peers: onLocalhost, invited: onLocalhost, isOneHost: true },
  'peers-debian': { peers: byName, invited: byName, isDebian: true },
  'self-by-name': { seeds: MEMBERS.map(byName), invited: byName, moves: true },
  'self-by-name-debian': { seeds: MEMBERS.map(byName), isDebian: true },
  'two-spellings': { seeds: ['alpha:7001', byName('alpha'), byIp('alpha')] },
  'two-addresses': {
    seeds: { alpha: [], bravo: [byIp('alpha')], charlie: [`${SECOND_IP}:7001`] },
    setUp: addSecondAddress,
  },
  'two-addresses-name': {
    seeds: { alpha: [byIp('bravo')], bravo: [byIp('alpha')], charlie: ['second.lab:7001'] },
    setUp: addSecondAddress,
  },
  'virtual-name': { seeds: ['virtual.lab:7001'], ...VIRTUAL },
  'haproxy-name': { seeds: ['balancer.lab:7001'], setUp: startBalancer },
  'client-dns': { seeds: LAST_TWO.map(byIp), clientSeed: 'workers:7001', moves: true },
  'client-virtual': { seeds: LAST_TWO.map(byIp), clientSeed: 'virtual.lab:7001', ...VIRTUAL },
  'client-haproxy': {
    seeds: FIRST_TWO.map(byIp),
    clientSeed: 'balancer.lab:7001',
    setUp: hideBehindBalancer,
  },
  'published-address': {
    seeds: FIRST_TWO.map(publishedIp),
    invited: publishedIp,
    advertise: publishedIp,
    setUp: publishPorts,
  },
  'published-name': { seeds: FIRST_TWO.map(publishedName), advertise: publishedIp, setUp: publishPorts },
  'published-all-names': {
    seeds: FIRST_TWO.map(publishedName),
    invited: publishedName,
    advertise: publishedName,
    setUp: publishPorts,
  },
  sidecar: { seeds: LAST_TWO.map(byIp), setUp: startSidecars, moves: true },
  'health-check': { seeds: FIRST_TWO.map(byIp), invited: byIp, setUp: startHealthCheck },
  discover: { seeds: FIRST_TWO.map(byIp), invited: byIp, discover: true },
  'discover-moves': { seeds: [byIp('bravo')], discover: true, moves: true },
  'sudden-fall': { seeds: FIRST_TWO.map(byIp), invited: byIp, fallsSuddenly: true },
  'client-sudden-fall': { seeds: LAST_TWO.map(byIp), clientSeed: 'workers:7001', fallsSuddenly: true },
  'outbound-nat': { seeds: FIRST_TWO.map(byIp), setUp: allowOnlyOutbound, diagnosis: 'packets-dropped' },
}

export function seedsOf({ seeds }: Shape, member: Host): readonly string[] {
  return Array.isArray(seeds) ? seeds : seeds[member]
}
