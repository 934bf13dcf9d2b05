/**
 * Follows the peers file of a running node: a change is applied within a second. A file that cannot be used
 * changes nothing, and is reported.
 *
 * `watchFile` asks for the state of the file again and again. Unlike `watch`, it also works on network file
 * systems, and for files that editors replace.
 */

import { unwatchFile, watchFile } from 'node:fs'
import type { LoadedPeer } from './api.ts'
import { loadPeers } from './config.ts'

const INTERVAL_MS = 500
/** After a change, an editor gets this time to write the rest. */
const PAUSE_MS = 200

export interface FollowedFile {
  readonly path: string
  /** The peers that are in effect. */
  readonly current: () => readonly LoadedPeer[]
  readonly apply: (peers: readonly LoadedPeer[]) => void
  readonly onInvalid: (text: string) => void
}

/** Returns a function that ends this. It does not keep the process alive. */
export function followPeersFile({ path, current, apply, onInvalid }: FollowedFile): () => void {
  let timer: NodeJS.Timeout | undefined
  let isInvalid = false
  const read = (): void => {
    try {
      const { peers } = loadPeers(path)
      // After a fault, the user learns that the file is right again, even if it is the former one.
      if (isInvalid || JSON.stringify(peers) !== JSON.stringify(current())) apply(peers)
      isInvalid = false
    } catch (error) {
      isInvalid = true
      onInvalid((error as Error).message)
    }
  }
  const readSoon = (): void => {
    clearTimeout(timer)
    timer = setTimeout(read, PAUSE_MS).unref()
  }
  watchFile(path, { interval: INTERVAL_MS, persistent: false }, readSoon)
  // The file may have changed since the node read it.
  readSoon()
  return () => {
    clearTimeout(timer)
    unwatchFile(path, readSoon)
  }
}
