/**
 * Watches the peers file of a running node and applies changes within a second. An invalid file is reported
 * and changes nothing.
 */

import { statSync } from 'node:fs'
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

/** Returns a function that stops watching. */
export function followPeersFile({ path, current, apply, onInvalid }: FollowedFile): () => void {
  // A pipe, as from `-p <(jq ...)`, can be read only once.
  if (isPipe(path)) return () => {}
  let isInvalid = false
  return followFiles([path], () => {
    try {
      const { peers } = loadPeers(path)
      // After an error, apply even an unchanged list, so the user sees that the file is valid again.
      if (isInvalid || JSON.stringify(peers) !== JSON.stringify(current())) apply(peers)
      isInvalid = false
    } catch (error) {
      isInvalid = true
      onInvalid((error as Error).message)
    }
  })
}

function isPipe(path: string): boolean {
  try {
    const stats = statSync(path)
    return stats.isFIFO() || stats.isSocket()
  } catch {
    return false
  }
}
