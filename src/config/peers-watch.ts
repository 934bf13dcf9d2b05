/**
 * Follows the peers file of a running node: a change is applied within a second. A file that cannot be used
 * changes nothing, and is reported.
 */

import type { LoadedPeer } from './api.ts'
import { loadPeers } from './config.ts'
import { followFiles } from './file-watch.ts'

export interface FollowedFile {
  readonly path: string
  /** The peers that are in effect. */
  readonly current: () => readonly LoadedPeer[]
  readonly apply: (peers: readonly LoadedPeer[]) => void
  readonly onInvalid: (text: string) => void
}

/** Returns a function that ends this. */
export function followPeersFile({ path, current, apply, onInvalid }: FollowedFile): () => void {
  let isInvalid = false
  return followFiles([path], () => {
    try {
      const { peers } = loadPeers(path)
      // After a fault, the user learns that the file is right again, even if it is the former one.
      if (isInvalid || JSON.stringify(peers) !== JSON.stringify(current())) apply(peers)
      isInvalid = false
    } catch (error) {
      isInvalid = true
      onInvalid((error as Error).message)
    }
  })
}
