/**
 * Watches files for changes: the peers file of a node, or the users file or certificate of an MQTT endpoint.
 */

import { unwatchFile, watchFile } from 'node:fs'
import { clearTimeout, setTimeout } from '../event-loop/real-timers.ts'

const POLL_MS = 500
/** Delay after a change, so that an editor can finish writing the file. */
const DEBOUNCE_MS = 200

/**
 * Calls `read` after each change, and once at the start in case a file has just changed. Returns a function
 * that stops watching. Does not keep the process alive.
 */
export function followFiles(paths: readonly string[], read: () => void): () => void {
  let timer: NodeJS.Timeout | undefined
  const readSoon = (): void => {
    clearTimeout(timer)
    timer = setTimeout(read, DEBOUNCE_MS).unref()
  }
  // Unlike `watch`, `watchFile` works on network file systems and when a file or symlink is replaced.
  for (const path of new Set(paths)) watchFile(path, { interval: POLL_MS, persistent: false }, readSoon)
  readSoon()
  return () => {
    clearTimeout(timer)
    for (const path of paths) unwatchFile(path, readSoon)
  }
}
