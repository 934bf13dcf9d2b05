/**
 * Keeps two projects on one machine apart, although they use one network name (D7 in src/config/README.md).
 * A node that searches the machine beside a peers file announces a digest of that file's addresses.
 */

import { splitKey } from '../../base/keys.ts'
import { hashOfText, type NodeMetadata } from './metadata.ts'

export const PEERS_DIGEST = 'zmqnet.peers'
/** A longer digest would take too much of the metadata. */
export const MAX_DIGEST_LENGTH = 64

export function digestOf(peers: readonly { readonly address: string }[]): number[] {
  return peers.map(({ address }) => hashOfText(splitKey(address).endpoint))
}

/** True if both nodes have a peers file, and those share no address. */
export function isOtherProject(own: readonly number[], { announced }: NodeMetadata): boolean {
  const theirs = announced[PEERS_DIGEST]
  return own.length > 0 && Array.isArray(theirs) && !own.some((hash) => theirs.includes(hash))
}
