/** Compares what scripts see of an earlier release and of today's. */

import type { ExecutionContext } from 'ava'

/** The path of each value with its type, such as ".acked[].peer: string". */
function keysOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return [`${path}[]`, ...value.flatMap((item) => keysOf(item, `${path}[]`))]
  if (typeof value !== 'object' || value === null) return [`${path}: ${typeof value}`]
  return Object.entries(value).flatMap(([key, item]) => keysOf(item, `${path}.${key}`))
}

export function keysIn(lines: string, title: string): string[] {
  return lines
    .trim()
    .split('\n')
    .flatMap((line) => keysOf(JSON.parse(line), `${title} `))
}

export function assertKept(t: ExecutionContext, before: readonly string[], now: readonly string[]): void {
  t.true(before.length > 0)
  t.deepEqual(
    before.filter((each) => !now.includes(each)),
    [],
  )
}
