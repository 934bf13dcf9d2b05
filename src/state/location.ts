/**
 * Decides where the state folder is. It does not touch the disk.
 */

import { homedir } from 'node:os'
import { posix, win32 } from 'node:path'
import { unquoted } from '../base/text.ts'

export interface StateLocation {
  /** An absolute path, because the working directory may change. Undefined for a user without a home. */
  readonly path: string | undefined
  /** Whether an option or a variable names it. Else it is the default of the platform. */
  readonly isNamed: boolean
}

/** The option, else ZMQNET_STATE_DIR, else systemd's STATE_DIRECTORY, else the folder of the user. */
export function locateState(
  option: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
  { platform, home } = { platform: process.platform, home: homedir },
): StateLocation {
  const paths = platform === 'win32' ? win32 : posix
  // A unit with several state directories gets them with colons between.
  const named = option || env.ZMQNET_STATE_DIR || env.STATE_DIRECTORY?.split(paths.delimiter)[0]
  if (named) return { path: paths.resolve(unquoted(named)), isNamed: true }
  const [variable, ...inHome] =
    platform === 'win32'
      ? [env.LOCALAPPDATA, 'AppData', 'Local']
      : platform === 'darwin'
        ? [undefined, 'Library', 'Application Support']
        : [env.XDG_STATE_HOME, '.local', 'state']
  // The XDG Base Directory Specification says to ignore a relative path.
  if (variable && paths.isAbsolute(variable)) return { path: paths.join(variable, 'zmqnet'), isNamed: false }
  const base = homeIfAny(home)
  return { path: paths.isAbsolute(base) ? paths.join(base, ...inHome, 'zmqnet') : undefined, isNamed: false }
}

/** A container may run as a user that its system does not know. Then Node.js throws. */
function homeIfAny(home: () => string): string {
  try {
    return home()
  } catch {
    return ''
  }
}
