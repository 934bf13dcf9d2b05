/** The layout of the help. */

import test from 'ava'
import { PROGRAM } from '../../src/cli/commands.ts'
import { runFake } from './fake-io.ts'

function entriesOf(path, entry) {
  const below = Object.entries(entry.commands ?? {}).flatMap(([word, each]) =>
    entriesOf([...path, word], each),
  )
  return [[path, entry], ...below]
}

test('each help fits 80 columns, and has each option with all its words', async (t) => {
  for (const [path, { does, options = {} }] of entriesOf([], PROGRAM)) {
    const { out } = await runFake([...path, '--help'])
    t.notRegex(out, /^.{81}/m)
    const flowing = out.replace(/\s+/g, ' ')
    const texts = Object.entries(options).flatMap(([name, { describe = '' }]) => [`--${name} `, describe])
    for (const text of [does, ...texts]) t.true(flowing.includes(text), `${path}: ${text}`)
  }
})

test('the options of serve are in groups', async (t) => {
  const { out } = await runFake(['serve', '-h'])
  t.regex(out, /^MQTT:\n +--mqtt /m)
  t.regex(out, /^Finding the mesh:\n +--seed /m)
})
