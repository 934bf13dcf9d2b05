/**
 * Reports when this process has no free file descriptor. libzmq then accepts no new connection and does not
 * report it.
 */

import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'

const CHECK_EVERY_MS = 1000

/** Reports each change until the returned function is called. Does not keep the process alive. */
export function watchDescriptors(report: (text: string) => void, hasRoom = hasDescriptors): () => void {
  let hadRoom = true
  const timer = setInterval(() => {
    const now = hasRoom()
    if (now === hadRoom) return
    hadRoom = now
    report(
      now ? 'File descriptors are available again' : 'No file descriptor is left: new peers cannot connect',
    )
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
