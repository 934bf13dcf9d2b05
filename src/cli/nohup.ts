/**
 * Detects `nohup`. Node.js undoes the "ignore SIGHUP" that it inherits, so only indirect signs remain. None
 * of them fits a service, which must still stop on `kill -HUP`.
 */

import { closeSync, fstatSync, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { isatty } from 'node:tty'

/** Must be called at the start, while the terminal and the parent process still exist. */
export function isUnderNohup(): boolean {
  // The nohup of BSD leaves standard input on the terminal.
  if (process.platform === 'win32' || [1, 2].some(isatty)) return false
  if (holds(hasWriteOnlyInput)) return true
  // Shells put the program that they start into `_`.
  const isStarted = /(^|\/)nohup$/.test(process.env._ ?? '')
  return holds(hasControllingTerminal) && (isStarted || holds(parentIgnoresHangup))
}

function holds(sign: () => boolean): boolean {
  try {
    return sign()
  } catch {
    return false
  }
}

/** GNU nohup replaces a terminal on stdin with /dev/null, opened only for writing. */
function hasWriteOnlyInput(): boolean {
  const input = fstatSync(0)
  if (!input.isCharacterDevice() || input.rdev !== statSync('/dev/null').rdev) return false
  return !holds(() => readSync(0, Buffer.alloc(1)) === 0)
}

function hasControllingTerminal(): boolean {
  closeSync(openSync('/dev/tty', 'r'))
  return true
}

/** Covers `nohup ./script.sh` on Linux. SIGHUP is the lowest bit of the mask. */
function parentIgnoresHangup(): boolean {
  return /^SigIgn:.*[13579bdf]$/m.test(readFileSync(`/proc/${process.ppid}/status`, 'utf8'))
}
