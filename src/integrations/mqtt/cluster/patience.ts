/**
 * How long an endpoint waits for the others, so that a frozen member does not stop its devices.
 */

export const PATIENCE_MS = 1000

/** Resolves with undefined when the time is over, or the promise rejects. */
export function patiently<T>(
  promise: Promise<T> | undefined,
  ms = PATIENCE_MS,
): Promise<T | undefined> | undefined {
  if (promise === undefined) return undefined
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.max(1, ms), undefined)
    void promise.then(resolve, () => resolve(undefined)).finally(() => clearTimeout(timer))
  })
}
