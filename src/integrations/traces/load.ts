/**
 * Decides whether the program has traces. OpenTelemetry registers itself under a global symbol when the
 * program starts it, so without it nothing is loaded, or even looked for.
 */

const REGISTERED = Symbol.for('opentelemetry.js.api.1')

/** The functions that add traces; undefined in a program without OpenTelemetry. */
export async function loadTraces(): Promise<typeof import('./traces.ts') | undefined> {
  if (!(REGISTERED in globalThis)) return undefined
  try {
    return await import('./traces.ts')
  } catch {
    // Its API is bundled into the program, where we cannot reach it.
    return undefined
  }
}
