/**
 * The channel between `cluster` and one of its nodes. The node writes to it what `serve --json` would print,
 * so its stdout belongs to the user's module. It stops when it reads anything, or when `cluster` is gone. The
 * IPC channel of Node.js would not do, because a module takes `process.send` for a line to its supervisor.
 */

import { connect, Socket } from 'node:net'

export const CHANNEL_VARIABLE = 'ZMQNET_CLUSTER_CHANNEL'
export const CHANNEL_DESCRIPTOR = 3

/** Returns the channel if `cluster` has started this process. */
export function openChannel(onStop: () => void): Socket | undefined {
  if (process.env[CHANNEL_VARIABLE] === undefined) return undefined
  // A program that the module starts has no channel.
  delete process.env[CHANNEL_VARIABLE]
  const options = { fd: CHANNEL_DESCRIPTOR }
  // On Bun, the constructor does not attach to a descriptor, but `connect` does.
  const channel = process.versions.bun === undefined ? new Socket(options) : connect(options as never)
  // "close" follows each error.
  channel.on('error', () => {})
  channel.once('data', () => channel.off('close', onStop) && onStop()).once('close', onStop)
  return channel.unref()
}
