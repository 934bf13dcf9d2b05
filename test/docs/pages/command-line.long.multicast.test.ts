/** The reference leaves the options to `--help`. Those that it names exist. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { type Entry, PROGRAM } from '../../../src/cli/commands.ts'
import { globalOptions } from '../../../src/cli/shared/options.ts'

function optionsOf({ options = {}, commands = {} }: Entry): string[] {
  return [...Object.keys(options), ...Object.values(commands).flatMap(optionsOf)]
}

test('each flag that docs/reference/command-line.md mentions exists in the command', (t) => {
  const known = ['help', ...Object.keys(globalOptions), ...optionsOf(PROGRAM)]
  const named = [...readFileSync('docs/reference/command-line.md', 'utf8').matchAll(/[ `]--([a-z][\w-]*)/g)]
  t.true(named.length > 20)
  t.deepEqual(
    named.map(([, name = '']) => name).filter((name) => !known.includes(name)),
    [],
  )
})
