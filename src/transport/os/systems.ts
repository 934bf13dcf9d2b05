/**
 * What macOS and Windows do differently from Linux when a node dials. The facts come from the documents of
 * these systems: no test runs there (docs/reference/supported.md). Each function takes the system as an
 * argument, so that its branches can be tested on Linux.
 */

import type { NetworkInterfaceInfo } from 'node:os'

/**
 * Windows repeats a refused dial, and reports the refusal only after 2 s. Whoever gives up earlier takes a
 * closed port for a silent machine.
 */
const WINDOWS_REFUSAL_MS = 3000

/** The time for a dial: `wantedMs`, or more if the system needs more to report a refusal. */
export function dialTimeMs(wantedMs: number, platform: NodeJS.Platform = process.platform): number {
  return platform === 'win32' ? Math.max(wantedMs, WINDOWS_REFUSAL_MS) : wantedMs
}

/**
 * Whether node:net reaches a socket that libzmq has bound. On Windows, it takes a path for a named pipe,
 * while libzmq uses a Unix socket.
 */
export function canProbe(endpoint: string, platform: NodeJS.Platform = process.platform): boolean {
  return platform !== 'win32' || !endpoint.startsWith('ipc://')
}

/**
 * What stands for an interface after the "%" of an IPv6 address: its name, or its number on Windows. Only a
 * link-local address tells the number; the others have 0.
 */
export function zoneOf(
  name: string,
  infos: readonly NetworkInterfaceInfo[],
  platform: NodeJS.Platform = process.platform,
): string {
  return platform === 'win32' ? String(infos.find(({ scopeid }) => scopeid)?.scopeid ?? 0) : name
}

/** The name of the runtime, unless it is Node.js. The add-on of libzmq loads there, but does not work. */
export function otherRuntime(versions: NodeJS.Dict<string> = process.versions): 'Bun' | 'Deno' | undefined {
  if (versions.bun !== undefined) return 'Bun'
  return versions.deno === undefined ? undefined : 'Deno'
}
