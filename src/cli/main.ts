/**
 * The CLI entry point: importing this file runs it. It only connects run.ts to this process.
 *
 * The build bundles it into one CommonJS file, so top-level await is not available.
 */

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { createProcessIo } from './process-io.ts'
import { run } from './run.ts'
import { wrapAppError } from './serve/load.ts'
import { reportError } from './shared/error-report.ts'

const LOG_FLUSH_MS = 5000

const io = createProcessIo()
process.on('uncaughtException', (error) => process.exit(reportError(wrapAppError(error), io)))
void run(io).then(end)

async function end(exitCode: number): Promise<void> {
  const { reason } = io.interrupt
  // Once its terminal has closed, Node.js aborts on a normal exit because it cannot restore terminal state.
  if (reason === 'SIGHUP') endBySignal(reason)
  // A log that nobody reads must not keep a process that was told to stop.
  const logFlushed = Promise.race([flushed(process.stderr), afterInterrupt(LOG_FLUSH_MS)])
  await Promise.all([flushed(process.stdout), logFlushed])
  // process.exit() waits for a running DNS lookup, which may take a minute.
  const isLookingUp = process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')
  if (isLookingUp && (reason === 'SIGINT' || reason === 'SIGTERM')) endBySignal(reason)
  process.exit(exitCode)
}

async function afterInterrupt(ms: number): Promise<void> {
  if (!io.interrupt.aborted) await once(io.interrupt, 'abort')
  await sleep(ms)
}

function endBySignal(name: NodeJS.Signals): void {
  process.removeAllListeners(name)
  process.kill(process.pid, name)
}

/** Resolves when all output was written, also to a slow reader, or when the reader has closed the pipe. */
function flushed(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => stream.write('', () => resolve()))
}
