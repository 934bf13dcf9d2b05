/**
 * Converts a command line into `spawn` arguments, for `handleCommand` and `zmqnet lock`. The command is
 * validated up front, so that no verb is offered and no lock awaited for a command that cannot start.
 */

import type { SpawnOptions } from 'node:child_process'
import { accessSync, constants, statSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'
import { invalid } from '../../../../node/facades/checks.ts'
import { systemProgram } from '../../../process-group.ts'
import { findOnWindows, isBatchFile, isWindowsPath, type Search, validateBatchArguments } from './windows.ts'

export interface Program {
  /** The program name as the user wrote it. */
  readonly program: string
  readonly args: readonly string[]
  /** Windows only: the file that the name resolves to. */
  readonly file?: string
}

/** Resolves a command. Throws INVALID_ARGUMENT if the program is missing or cannot take the arguments. */
export function programOf(command: readonly string[], search: Search, platform = process.platform): Program {
  const [program, ...args] = Array.isArray(command) ? command : []
  if (!program || !command.every((word) => typeof word === 'string'))
    throw invalid('A command must be a list of the program and its arguments, such as ["wc", "-c"]')
  return platform === 'win32' ? onWindows({ program, args }, search) : onPosix({ program, args }, search)
}

/** Returns the `spawn` arguments for a program. The caller adds its own options. */
export async function spawnArguments({
  program,
  args,
  file,
}: Program): Promise<[string, readonly string[], SpawnOptions]> {
  if (file === undefined || !isBatchFile(file)) return [file ?? program, args, {}]
  // Use only cross-spawn's parser, for quoting. Its `spawn` briefly changes our working directory.
  const parsed = (await import('cross-spawn')).default._parse(file, args)
  const { windowsVerbatimArguments } = parsed.options
  // cross-spawn takes cmd.exe from COMSPEC, which may be unset or name another shell.
  return [windowsVerbatimArguments ? systemProgram('cmd.exe') : parsed.command, parsed.args, parsed.options]
}

function onPosix({ program, args }: Program, { cwd, env }: Search): Program {
  const folders = program.includes('/') ? [''] : (env.PATH ?? '/usr/bin:/bin').split(delimiter)
  if (folders.some((each) => isExecutable(resolve(cwd ?? '', each, program)))) return { program, args }
  const where = program.includes('/') ? 'it is not an executable file' : 'there is no such program in PATH'
  const hint = program.includes(' ') ? '; give each argument as a word of its own, or use sh -c' : ''
  throw invalid(`Cannot run "${program}": ${where}${hint}`)
}

function onWindows({ program, args }: Program, search: Search): Program {
  const file = findOnWindows(program, search)
  if (file === undefined) {
    const where = isWindowsPath(program) ? 'it is not an executable file' : 'there is no such program in PATH'
    const hint = program.includes(' ') ? 'give each argument as a word of its own, and ' : ''
    const remedy = `${hint}start a script with its interpreter, or a built-in command with cmd /c`
    throw invalid(`Cannot run "${program}": ${where} (.exe, .com, .bat or .cmd); ${remedy}`)
  }
  const problem = isBatchFile(file) ? validateBatchArguments(file, args) : undefined
  if (problem !== undefined) throw invalid(`Cannot run "${program}": ${problem}`)
  return { program, args, file }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
