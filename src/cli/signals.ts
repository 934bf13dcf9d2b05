/**
 * The signals of the command. The first one interrupts it, and a second one ends the process even if
 * everything hangs. While `lock` runs a child command, signals go to that child instead.
 */

import { isatty } from 'node:tty'
import { StopSignals } from '../node/runtime/stop-signals.ts'
import { isUnderNohup } from './nohup.ts'
import { exitCodeOfInterrupt } from './shared/exit-code.ts'
import type { Io } from './shared/io.ts'
import { runLocked } from './store/locked-command.ts'

export interface Signals extends Pick<Io, 'onSecondSignal' | 'runLocked'> {
  /** Stops the command as SIGTERM does, but counts as no signal. */
  requestStop(): void
}

export function handleSignals(interrupt: AbortController): Signals {
  const signals = new StopSignals()
  let isForwarding = false
  let hasTerminal = false
  let force = (name: NodeJS.Signals): void => process.exit(exitCodeOfInterrupt(name))
  for (const name of ['SIGINT', 'SIGTERM'] as const) {
    process.on(name, (_name, number?: number) => {
      if (isForwarding) return
      if (signals.classify(name, number) === 'force') force(name)
      else interrupt.abort(name)
    })
  }
  const ignoresHangup = isUnderNohup()
  process.on('SIGHUP', () => {
    if (ignoresHangup || (isForwarding && !hasTerminal)) return
    // A terminal that closes during a drain does not cut it short: nobody has asked for that.
    signals.classify('SIGHUP')
    interrupt.abort('SIGHUP')
  })
  return {
    requestStop: () => signals.requestStop(),
    onSecondSignal(listener) {
      force = listener
    },
    async runLocked(command) {
      interrupt.signal.throwIfAborted()
      hasTerminal = [0, 1, 2].some(isatty)
      isForwarding = true
      try {
        return await runLocked(command, { ignoresHangup })
      } finally {
        isForwarding = false
      }
    },
  }
}
