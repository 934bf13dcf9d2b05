/**
 * Parses and formats durations for files and the command line: "500ms", "2s", "1.5s", "1m", "1h30m", "2d".
 *
 * A number without a unit is rejected, because `-t 2` could mean milliseconds or seconds. Only 0 needs no
 * unit. The programmatic API uses plain milliseconds instead.
 */

import { found } from '../base/found.ts'

/** Above the default deadline of a call, and below the 30 s that Kubernetes allows after SIGTERM. */
export const DEFAULT_DRAIN_MS = 20_000

const UNITS_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 } as const
type Unit = keyof typeof UNITS_MS

const PART = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g
const WHOLE = /^(?:\d+(?:\.\d+)?(?:ms|s|m|h|d))+$/

export type DurationResult =
  | { readonly ok: true; readonly ms: number }
  | { readonly ok: false; readonly message: string }

/** Parses a duration into whole milliseconds. Returns an error message instead of throwing. */
export function readDuration(text: unknown): DurationResult {
  if (typeof text !== 'string') return invalid(text, isAmount(text) ? `"${text}ms" or "${text}s"` : undefined)
  const trimmed = text.trim()
  if (trimmed === '0') return { ok: true, ms: 0 }
  if (!WHOLE.test(trimmed)) {
    return invalid(text, /^\d+(\.\d+)?$/.test(trimmed) ? `"${trimmed}ms" or "${trimmed}s"` : undefined)
  }
  let ms = 0
  for (const [, amount, unit] of trimmed.matchAll(PART)) ms += Number(amount) * UNITS_MS[unit as Unit]
  ms = Math.round(ms)
  return Number.isSafeInteger(ms) ? { ok: true, ms } : invalid(text, undefined)
}

/**
 * Parses a duration such as "500ms", "2s", "1.5s", "1m", "1h30m" or "2d" into whole milliseconds. The units
 * are ms, s, m, h and d; multiple parts are summed. Throws a RangeError that says what was expected.
 */
export function parseDuration(text: string): number {
  const result = readDuration(text)
  if (!result.ok) throw new RangeError(`A duration is wrong: ${result.message}`)
  return result.ms
}

/**
 * Formats milliseconds in a human-readable form that `parseDuration` accepts: "0.3ms", "500ms", "1.5s",
 * "2m30s", "3d4h". Rounds to the two largest units. Infinity gives "forever", which cannot be parsed.
 */
export function formatDuration(ms: number): string {
  if (ms === Number.POSITIVE_INFINITY) return 'forever'
  if (!(ms > 0)) return '0ms'
  if (ms < 9.95) return `${rounded(ms)}ms`
  if (ms < 999.5) return `${Math.round(ms)}ms`
  if (ms < 59_950) return `${rounded(ms / 1000)}s`
  if (ms < 3_599_500) return pair(Math.round(ms / 1000), 60, 'm', 's')
  if (ms < 86_370_000) return pair(Math.round(ms / 60_000), 60, 'h', 'm')
  return pair(Math.round(ms / 3_600_000), 24, 'd', 'h')
}

function pair(small: number, ratio: number, largeUnit: Unit, smallUnit: Unit): string {
  const rest = small % ratio
  return `${Math.floor(small / ratio)}${largeUnit}${rest === 0 ? '' : `${rest}${smallUnit}`}`
}

/** Rounds to one decimal place. */
function rounded(value: number): number {
  return Math.round(value * 10) / 10
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && Number.isFinite(value)
}

function invalid(value: unknown, suggestion: string | undefined): DurationResult {
  const hint = suggestion === undefined ? '' : `; a number needs its unit: ${suggestion}`
  return { ok: false, message: `expected a duration such as "500ms", "2s" or "1m", ${found(value)}${hint}` }
}
