/**
 * The limit of file descriptors of this process, and a report when none is free. libzmq then accepts no new
 * connection and does not report it.
 */

import { closeSync, openSync, readFileSync } from 'node:fs'
import { devNull } from 'node:os'

const CHECK_EVERY_MS = 1000
const NONE_LEFT = 'No file descriptor is left: new peers cannot connect; raise the limit (ulimit -n)'

/** Infinity where the system does not tell. It is read each time, because `prlimit` can raise it. */
export function descriptorLimit(): number {
  try {
    const [, soft] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
    lastLimit = Number(soft ?? Number.POSITIVE_INFINITY)
  } catch {
    // This is not Linux, or no descriptor is free.
  }
  return lastLimit
}

let lastLimit = Number.POSITIVE_INFINITY

/** Reports each change until the returned function is called. Does not keep the process alive. */
export function watchDescriptors(report: (text: string) => void, hasRoom = hasDescriptors): () => void {
  // A burst of connections may leave no descriptor for the first reading.
  descriptorLimit()
  let hadRoom = true
  const timer = setInterval(() => {
    const now = hasRoom()
    if (now === hadRoom) return
    hadRoom = now
    report(now ? 'File descriptors are available again' : NONE_LEFT)
  }, CHECK_EVERY_MS)
  timer.unref()
  return () => clearInterval(timer)
}

function hasDescriptors(): boolean {
  try {
    closeSync(openSync(devNull, 'r'))
    return true
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code
    return code !== 'EMFILE' && code !== 'ENFILE'
  }
}
