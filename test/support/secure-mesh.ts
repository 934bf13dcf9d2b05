/**
 * A folder with all that a secure mesh needs, as its users have it: the invitation of each member and client.
 * It goes with the test.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import type { LoadedPeers } from '../../src/config/api.ts'
import { Authority } from '../../src/keys/authority.ts'
import { peersOf } from './mesh.ts'

export interface SecureFiles {
  readonly folder: string
  readonly authority: Authority
  /** The members, with the key of each in its address. */
  readonly peers: LoadedPeers
  /** The path of an invitation. */
  invite(name: string): string
}

/** A folder of its own, which goes with the test. */
export function folderFor(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-secure-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Invites members and clients. Clients may use all verbs. */
export async function secureFiles(
  t: ExecutionContext,
  members: readonly string[],
  clients: readonly string[] = [],
): Promise<SecureFiles> {
  const folder = folderFor(t)
  const authority = Authority.create('plant')
  const { peers } = await peersOf(members)
  const invite = (name: string): string => join(folder, `${name}.invite`)
  for (const { name, address } of peers) writeFileSync(invite(name), authority.invite(name, { address }).line)
  for (const name of clients)
    writeFileSync(invite(name), authority.invite(name, { client: true, allow: ['*'] }).line)
  const keyed = peers.map(({ name }, index) => ({ name, address: authority.seeds[index] ?? '' }))
  return { folder, authority, peers: { peers: keyed, network: 'plant' }, invite }
}
