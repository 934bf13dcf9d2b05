/**
 * Computes schedule times with croner, without using its timers. The import is static, so that the tracers of
 * Next.js and Nuxt find the package. The bundles load it at its first use (scripts/bundle.js).
 */

import { Cron } from 'croner'
import { cannot, textOfThrown, unmet } from '../../node/facades/checks.ts'

export interface Schedule {
  readonly cron: string
  /** Default: UTC. */
  readonly timezone?: string | undefined
}

const EXAMPLE = 'such as "30 2 * * *"'

/**
 * Returns the first scheduled time after `afterMs`, in milliseconds since 1970. Throws INVALID_ARGUMENT for
 * an invalid expression or time zone, and for an expression that never matches. Throws CONFIG without croner.
 */
export function nextOf(action: string, { cron, timezone = 'UTC' }: Schedule, afterMs: number): number {
  // croner would parse a string with a colon as a single date.
  if (typeof cron !== 'string' || cron.includes(':'))
    throw unmet('cron', `a string with five or six fields, ${EXAMPLE}`, cron, action)
  if (!isTimezone(timezone)) throw unmet('timezone', 'a name such as "Europe/Berlin"', timezone, action)
  const obstacle = whyNoCroner()
  if (obstacle !== undefined) throw cannot(action, obstacle, { code: 'CONFIG', safeToRetry: false })
  let next: Date | null
  try {
    // With "no-wildcard", "30 2,14 * * *" runs once at 02:30 when the clocks change, as "30 2 * * *" does.
    const options = { timezone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const
    next = new Cron(cron, options).nextRun(new Date(afterMs))
  } catch (cause) {
    const reason = `"cron" must have five or six fields, ${EXAMPLE}; found ${JSON.stringify(cron)}`
    throw cannot(action, `${reason} (${textOfThrown(cause)})`, { cause })
  }
  if (next === null) throw cannot(action, `${JSON.stringify(cron)} never matches; correct its day or month`)
  return next.getTime()
}

/** Returns why this process cannot compute the times of a valid schedule, or undefined if it can. */
export function whyNoTimes(timezone = 'UTC'): string | undefined {
  return isTimezone(timezone) ? whyNoCroner() : `Node.js does not know the time zone ${timezone}; upgrade it`
}

function whyNoCroner(): string | undefined {
  try {
    // In a bundle, reading this name loads the package.
    if (typeof Cron !== 'function') throw new Error('it has no class Cron')
    return undefined
  } catch (error) {
    const [reason] = textOfThrown(error).split('\n')
    return `the package croner cannot be loaded (${reason}); install it, or let the build copy it`
  }
}

/** Checked here because croner would treat an empty time zone as the local one. */
function isTimezone(timeZone: unknown): boolean {
  try {
    return typeof timeZone === 'string' && Boolean(new Intl.DateTimeFormat('en-US', { timeZone }))
  } catch {
    return false
  }
}
