/**
 * Finds the command that a command line names, without parsing it: for the help, and for errors, whose fault
 * may be anywhere in the line.
 */

import { nearest } from '../base/spelling.ts'
import { type Entry, PROGRAM } from './commands.ts'

interface Named {
  /** The words that are right, such as "keys", "invite". */
  readonly path: readonly string[]
  readonly entry: Entry
  /** Set when the word after them is no command. */
  readonly fault?: string
}

/** Options that take no value, and may stand before the command. */
const FLAGS: readonly string[] = ['--json', '--debug', '--version', '--help', '-h']

export function commandIn(argv: readonly string[]): Named {
  const path: string[] = []
  let entry = PROGRAM
  for (const [index, word] of argv.entries()) {
    const { commands } = entry
    if (commands === undefined || word === '--') break
    const before = argv[index - 1] ?? ''
    const isValue = /^-[^=]*$/.test(before) && !FLAGS.includes(before)
    if (word.startsWith('-') || isValue || (index === 0 && word === 'help')) continue
    if (!Object.hasOwn(commands, word))
      return { path, entry, fault: unknown(path, word, Object.keys(commands)) }
    path.push(word)
    entry = commands[word] as Entry
  }
  return { path, entry }
}

function unknown(path: readonly string[], word: string, names: readonly string[]): string {
  const fault = `Unknown command: ${[...path, word].join(' ')}`
  const meant = nearest(word, names)
  if (meant !== undefined) return `${fault}. Did you mean ${[...path, meant].join(' ')}?`
  return path.length === 0 ? fault : `${fault}. The actions are ${names.join(', ')}`
}
