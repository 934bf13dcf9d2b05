/**
 * Computes schedule times with croner, without using its timers. croner is loaded on first use with
 * `require`, because `import()` takes real time and would make simulations nondeterministic.
 */

import { createRequire } from 'node:module'
import type * as Croner from 'croner'
import { cannot, textOfThrown, unmet } from '../../node/facades/checks.ts'

export interface Schedule {
  readonly cron: string
  /** Default: UTC. */
  readonly timezone?: string | undefined
}

const EXAMPLE = 'such as "30 2 * * *"'

let croner: typeof Croner | undefined

/**
 * Returns the first scheduled time after `afterMs`, in milliseconds since 1970. Throws INVALID_ARGUMENT for
 * an invalid expression or time zone, and for an expression that never matches.
 */
export function nextOf(action: string, { cron, timezone = 'UTC' }: Schedule, afterMs: number): number {
  // croner would parse a string with a colon as a single date.
  if (typeof cron !== 'string' || cron.includes(':'))
    throw unmet('cron', `a string with five or six fields, ${EXAMPLE}`, cron, action)
  if (!isTimezone(timezone)) throw unmet('timezone', 'a name such as "Europe/Berlin"', timezone, action)
  croner ??= createRequire(import.meta.filename)('croner') as typeof Croner
  let next: Date | null
  try {
    // With "no-wildcard", "30 2,14 * * *" runs once at 02:30 when the clocks change, as "30 2 * * *" does.
    const options = { timezone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const
    next = new croner.Cron(cron, options).nextRun(new Date(afterMs))
  } catch (cause) {
    const reason = `"cron" must have five or six fields, ${EXAMPLE}; found ${JSON.stringify(cron)}`
    throw cannot(action, `${reason} (${textOfThrown(cause)})`, { cause })
  }
  if (next === null) throw cannot(action, `${JSON.stringify(cron)} never matches; correct its day or month`)
  return next.getTime()
}

/** Checked here because croner would treat an empty time zone as the local one. */
function isTimezone(timeZone: unknown): boolean {
  try {
    return typeof timeZone === 'string' && Boolean(new Intl.DateTimeFormat('en-US', { timeZone }))
  } catch {
    return false
  }
}
