/**
 * Writes docs/reference/flags.md: each command with its flags, from the table that `--help` prints. A test
 * compares the file with this output.
 *
 * Usage: npm run api
 */

import { realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PROGRAM } from '../dist/src/cli/commands.js'
import { optionRow } from '../dist/src/cli/help.js'
import { globalOptions } from '../dist/src/cli/shared/options.js'
import { wrap } from './markdown.js'
import { ROOT } from './setup.js'

const INTRODUCTION = `# Commands and flags

\`zmqnet COMMAND --help\` prints the same flags, with examples. [The command line](command-line.md) describes
what each command does in detail, its output and its exit codes. A duration has a unit: \`500ms\`, \`2s\`,
\`1h30m\`.`
/** A flag of at least so many commands is described once, at the top. */
const SHARED_FROM = 5

/** The text of docs/reference/flags.md. */
export function describeFlags() {
  const commands = listCommands(PROGRAM, [])
  const allRows = commands.flatMap(({ rows }) => rows.map(({ row }) => row))
  const shared = new Map()
  for (const { name, row } of commands.flatMap(({ rows }) => rows))
    if (!shared.has(name) && allRows.filter((each) => each === row).length >= SHARED_FROM)
      shared.set(name, row)
  /** For each row, the first section that has it. */
  const owners = new Map([...shared.values()].map((row) => [row, 'Shared flags']))
  const blocks = [
    INTRODUCTION,
    ...['## Flags of all commands', table(rowsOf(globalOptions).map(({ row }) => row))],
    ...['## Shared flags', 'Each command below says which of these it has.', table([...shared.values()])],
    ...commands.flatMap((command) => describeCommand(command, owners)),
  ]
  return `${blocks.join('\n\n')}\n`
}

function listCommands({ commands, options = {}, ...entry }, path) {
  if (commands === undefined) return [{ ...entry, title: path.join(' '), rows: rowsOf(options) }]
  return Object.entries(commands).flatMap(([word, command]) => listCommands(command, [...path, word]))
}

function rowsOf(options) {
  return Object.entries(options).map(([name, option]) => {
    const [term, text] = optionRow(name, option)
    return { name, row: `| \`${term.trim()}\` | ${escaped(text)} |` }
  })
}

function describeCommand({ title, words, does, notes = '', rows }, owners) {
  const elsewhere = new Map()
  const own = []
  for (const { name, row } of rows) {
    const owner = owners.get(row)
    if (owner === undefined) own.push(row)
    else elsewhere.set(owner, [...(elsewhere.get(owner) ?? []), `\`--${name}\``])
    owners.set(row, owner ?? title)
  }
  const usage = ['zmqnet', title, words].filter(Boolean).join(' ')
  const references = [...elsewhere].map(([owner, names]) => `As in ${linkTo(owner)}: ${names.join(', ')}.`)
  return [
    `## ${title}`,
    wrap(`\`${usage}\`. ${escaped(`${does}. ${notes}`)}`),
    ...(own.length > 0 ? [table(own)] : []),
    ...(references.length > 0 ? [wrap(references.join(' '))] : []),
  ]
}

function table(rows) {
  return ['| flag | meaning |', '|---|---|', ...rows].join('\n')
}

/** The help is plain text, and Markdown would read these characters as markup. */
function escaped(text) {
  return text.replace(/[|*<$]/g, '\\$&')
}

function linkTo(title) {
  return `[${title}](#${title.toLowerCase().replaceAll(' ', '-')})`
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url))
  writeFileSync(join(ROOT, 'docs', 'reference', 'flags.md'), describeFlags())
