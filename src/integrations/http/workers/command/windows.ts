/**
 * Windows rules for commands: how a name resolves to a file, and which arguments are safe for a batch file.
 *
 * Batch files such as npm.cmd run in cmd.exe, which parses the arguments at startup and again in each line
 * that uses them. No quoting is correct for all such lines, so arguments that could be altered are rejected.
 */

import { lstatSync } from 'node:fs'
import { win32 } from 'node:path'

/** In the default PATHEXT order. Other PATHEXT entries, such as .js, are scripts and are ignored. */
const EXTENSIONS = ['.com', '.exe', '.bat', '.cmd']
/** cmd.exe limits lines to 8,191 characters. The margin is for text the batch file adds to its arguments. */
const MAX_BATCH_CHARACTERS = 7500
const UNSAFE_ARGUMENTS: readonly (readonly [RegExp, string])[] = [
  [/%/, 'has a %, at which cmd.exe expands variables'],
  [/!/, 'has a !, at which cmd.exe may expand variables'],
  [/"/, 'has a double quote, after which cmd.exe may run the rest as a command'],
  [/(?![\t\x7f-\x9f])\p{Cc}/u, 'has a line break or another control character, which cmd.exe drops'],
  // A trailing backslash either arrives doubled in %~1, or escapes the closing quote in %*.
  [/\\$/, 'ends with a backslash, which cmd.exe cannot quote'],
]

export interface Search {
  readonly cwd: string | undefined
  readonly env: NodeJS.ProcessEnv
  /** Defaults to a file system check. */
  readonly isFile?: (path: string) => boolean
}

/**
 * Resolves a name to the absolute path of a program or batch file. Unlike in cmd.exe, a program in any folder
 * takes precedence over a batch file, so names that Node.js can spawn directly resolve the same way.
 */
export function findOnWindows(name: string, { cwd, env, isFile = isOnDisk }: Search): string | undefined {
  const listed = listOf(env, 'PATHEXT')?.map((each) => each.toLowerCase()) ?? []
  // Node.js finds .com and .exe files regardless of PATHEXT.
  const extensions = listed.length === 0 ? EXTENSIONS : [...listed, '.com', '.exe']
  const names = [name, ...extensions.map((extension) => name + extension)].filter((each) =>
    EXTENSIONS.includes(win32.extname(each).toLowerCase()),
  )
  const first = listOf(env, 'NODEFAULTCURRENTDIRECTORYINEXEPATH') === undefined ? ['.'] : []
  const folders = isWindowsPath(name) ? ['.'] : [...first, ...(listOf(env, 'PATH') ?? [])]
  const paths = folders.flatMap((folder) => names.map((each) => win32.resolve(cwd ?? '', folder, each)))
  return paths.find((path) => !isBatchFile(path) && isFile(path)) ?? paths.find(isFile)
}

/** True if the name includes a folder or drive, so that PATH does not apply. */
export function isWindowsPath(name: string): boolean {
  return /[\\/:]/.test(name)
}

export function isBatchFile(path: string): boolean {
  return /\.(?:bat|cmd)$/i.test(path)
}

/** Returns an error message with a remedy if cmd.exe cannot pass these arguments through verbatim. */
export function validateBatchArguments(path: string, args: readonly string[]): string | undefined {
  const batch = `the batch file "${path}"`
  const direct = 'run the program itself in place of the batch file, as in "node script.js"'
  if (path.includes('%'))
    return `the path of ${batch} has a %, at which cmd.exe expands variables; move the file, or ${direct}`
  const remedy = `pass the text in an environment variable or a file, or ${direct}`
  for (const [index, argument] of args.entries()) {
    const [, why] = UNSAFE_ARGUMENTS.find(([pattern]) => pattern.test(argument)) ?? []
    // The message omits the argument, which may be a secret.
    if (why !== undefined) return `argument ${index + 1} of ${batch} ${why}; ${remedy}`
  }
  const length = [path, ...args].reduce((sum, word) => sum + word.length + ' ""'.length, 0)
  if (length <= MAX_BATCH_CHARACTERS) return undefined
  return `the command line of ${batch} is over the limit of ${MAX_BATCH_CHARACTERS} characters; ${remedy}`
}

/** Splits a list variable, ignoring name case. Given Path and PATH, Node.js uses the first when sorted. */
function listOf(env: NodeJS.ProcessEnv, name: string): string[] | undefined {
  const [key = name] = Object.keys(env)
    .filter((each) => each.toUpperCase() === name)
    .sort()
  // A quoted entry may contain a semicolon.
  const entries = env[key]?.matchAll(/(?:"[^"]*"|[^;"])+/g)
  return entries && [...entries].map(([entry]) => entry.replaceAll('"', ''))
}

/** It uses lstat, because stat fails for the aliases of apps from the Microsoft Store, such as python.exe. */
function isOnDisk(path: string): boolean {
  try {
    return !lstatSync(path).isDirectory()
  } catch {
    return false
  }
}
