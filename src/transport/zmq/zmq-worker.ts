/**
 * Closes the sockets of a worker thread when the thread ends, and lets libzmq release their messages. If a
 * worker throws or calls process.exit() while a socket or its monitor is being read, zeromq.js aborts the
 * whole process. The same happens when libzmq releases a message after the end of the thread, because the
 * message is memory of the thread. After `worker.terminate()` none of our code runs, so the abort cannot be
 * prevented.
 */

import { isMainThread } from 'node:worker_threads'

/**
 * How long the thread waits at its end. Nothing tells when libzmq has released all messages. It keeps them
 * for up to 150 ms after a socket was closed (`lingerMs`), and then needs about 10 ms.
 */
const RELEASE_MS = 300

interface Closable {
  readonly closed: boolean
  close(): void
}

/**
 * The open sockets and monitors of this worker, and closed ones until the set has doubled. Empty in the main
 * thread.
 */
const open = new Set<Closable>()
let sweepAtSize = 0

if (!isMainThread) {
  process.once('exit', () => {
    for (const each of open) if (!each.closed) each.close()
    // No event of this thread is handled any more, so only blocking it can delay its end.
    if (open.size > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RELEASE_MS)
  })
}

/**
 * Registers a socket, and its monitor if that is read. Must be called for every new socket. Returns the
 * socket.
 */
export function closeWithWorker<T extends Closable>(socket: T, monitor?: Closable): T {
  if (isMainThread) return socket
  if (open.size >= sweepAtSize) {
    for (const each of open) if (each.closed) open.delete(each)
    sweepAtSize = 2 * open.size
  }
  open.add(socket)
  if (monitor !== undefined) open.add(monitor)
  return socket
}
