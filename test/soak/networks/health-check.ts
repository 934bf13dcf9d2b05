/** A process that connects to the members at the addresses in its arguments, and closes at once. */

import { connect, type Socket } from 'node:net'

const INTERVAL_MS = 2000
/** With FIN as the kubelet, with RST as HAProxy, and after the first bytes of the member. */
const WAYS_TO_CLOSE: readonly ((socket: Socket) => unknown)[] = [
  (socket) => socket.end().resume(),
  (socket) => socket.resetAndDestroy(),
  (socket) => socket.once('data', () => socket.destroy()),
]

let round = 0
setInterval(() => {
  const close = WAYS_TO_CLOSE[round++ % WAYS_TO_CLOSE.length]
  for (const ip of process.argv.slice(2)) {
    const socket = connect(7001, ip, () => close(socket))
    // A member refuses while it restarts.
    socket.on('error', () => undefined)
  }
}, INTERVAL_MS)
