/**
 * Runs the command as a child that stops gracefully when its parent closes the IPC channel. A signal
 * cannot ask for that on Windows, where each one ends the process at once.
 */

process.once('disconnect', () => process.emit('SIGTERM', 'SIGTERM') || process.exit())
process.channel.unref()

// Deno would drop an --import of this file, so it starts the command itself.
await import('../bin/zmqnet.js')
