/** The layout of the help. */

import test from 'ava'
import { PROGRAM } from '../../src/cli/commands.ts'
import { loadPeers } from '../../src/config/config.ts'
import { runFake } from './fake-io.ts'

function entriesOf(path, entry) {
  const below = Object.entries(entry.commands ?? {}).flatMap(([word, each]) =>
    entriesOf([...path, word], each),
  )
  return [[path, entry], ...below]
}

test('every --help fits 80 columns and has each option with its full description', async (t) => {
  for (const [path, { does, options = {} }] of entriesOf([], PROGRAM)) {
    const { out } = await runFake([...path, '--help'])
    t.notRegex(out, /^.{81}/m)
    const flowing = out.replace(/\s+/g, ' ')
    const texts = Object.entries(options).flatMap(([name, { describe = '' }]) => [`--${name} `, describe])
    for (const text of [does, ...texts]) t.true(flowing.includes(text), `${path}: ${text}`)
  }
})

test('serve --help groups its options under headings', async (t) => {
  const { out } = await runFake(['serve', '-h'])
  t.regex(out, /^MQTT:\n +--mqtt /m)
  t.regex(out, /^Finding the mesh:\n +--seed /m)
})

test('zmqnet --help begins with serve and send examples, and lists every command', async (t) => {
  const { out } = await runFake(['--help'])
  t.regex(out, /^(.*\n){4} {2}zmqnet -p peers.json serve -n alpha\n {2}zmqnet send -n bravo "text"/)
  const listed = [...out.slice(out.indexOf('Commands:')).matchAll(/^ {2}zmqnet (\w+)/gm)].map(
    ([, name]) => name,
  )
  t.deepEqual(listed.slice(0, 4), ['serve', 'send', 'status', 'cluster'])
  const current = Object.keys(PROGRAM.commands).filter((name) => name !== 'request')
  t.deepEqual(listed.sort(), current.sort())
})

test('the first 40 lines of serve --help have a valid peers file and the main options', async (t) => {
  const first = (await runFake(['serve', '--help'])).out.split('\n').slice(0, 40).join('\n')
  t.is(loadPeers(JSON.parse(/\{ "peers".*\] \}/s.exec(first)[0])).peers.length, 2)
  for (const text of ['serve -n alpha', 'send -n bravo', '--peers', '--name', '--json'])
    t.true(first.includes(text), text)
})

test('an unknown option is reported once, with a hint about dashes for send but not for serve', async (t) => {
  t.regex((await runFake(['serve', '--out-file', 'x'])).err, /^Unknown argument: out-file\n/)
  t.regex((await runFake(['send', '--out-file', 'x'])).err, /^Unknown argument: out-file; a text that/)
})
