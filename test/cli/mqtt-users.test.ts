/** The actions of `zmqnet mqtt`, and the prompt that hides a password. */

import { PassThrough } from 'node:stream'
import test from 'ava'
import { askHidden } from '../../src/cli/hidden-prompt.ts'
import { type FakeSettings, jsonOf, runFake } from './fake-io.ts'

async function mqtt(line: string, settings: FakeSettings = {}) {
  const calls: unknown[][] = []
  const note = async (...given: unknown[]) => void calls.push(given)
  const library = { addMqttUser: note, removeMqttUser: note }
  return { ...(await runFake(['mqtt', ...line.split(' ')], { library, ...settings })), calls }
}

test('mqtt add-user reads the password from stdin or from two prompts', async (t) => {
  const user = { name: 'lamp', password: ' s3 ', publish: ['a', 'b'], subscribe: ['c'] }
  for (const settings of [{ input: ' s3 \r\n' }, { typed: [' s3 ', ' s3 '] }]) {
    const line = 'add-user --publish a --publish b --subscribe c lamp --users u.json --json'
    const { calls, out } = await mqtt(line, settings)
    t.deepEqual(calls, [['u.json', user]])
    t.deepEqual(jsonOf(out), { ok: true, name: 'lamp', file: 'u.json' })
  }
  t.deepEqual((await mqtt('remove-user lamp --users u.json')).calls, [['u.json', 'lamp']])
})

test('mqtt add-user exits with 2 without --users, or for an empty, mismatched or command-line password', async (t) => {
  for (const [rest, settings, message] of [
    ['', { input: 's3' }, /Missing required argument: users/],
    [' --users u.json', { input: '\n' }, /is empty/],
    [' --users u.json', { input: 'a\nb\n' }, /several lines/],
    [' --users u.json', { typed: ['a', 'b'] }, /differ/],
    [' --users u.json --password s3', {}, /Unknown argument: password/],
    [' --users u.json s3', {}, /Unexpected argument/],
  ] as const) {
    const { exitCode, err, calls } = await mqtt(`add-user lamp${rest}`, settings)
    t.deepEqual([exitCode, calls], [2, []])
    t.regex(err, message)
  }
})

test('mqtt import-users lists the lines that it skipped, and warns without an ACL file', async (t) => {
  const importMqttUsers = async (_file: string, { passwords, acl }) => ({
    imported: [passwords],
    omitted: acl ? [{ file: acl, line: 3, text: 'why' }] : [],
  })
  const run = async (rest: string) =>
    (await mqtt(`import-users pw --users u.json${rest}`, { library: { importMqttUsers } })).out
  const will = 'Unlike mosquitto, an endpoint refuses a device whose will is on a topic that it may not write'
  t.is(await run(' --acl acl'), `Imported 1 user into u.json\n${will}\nNot carried over:\n  acl:3: why\n`)
  t.regex(await run(''), /may use all topics/)
  t.deepEqual(jsonOf(await run(' --json')), { ok: true, file: 'u.json', imported: ['pw'], omitted: [] })
})

test('askHidden echoes no input, handles backspace, and ends on Ctrl-C and Ctrl-D', async (t) => {
  const type = async (keys: string) => {
    const [stdin, shown] = [new PassThrough(), [] as unknown[]]
    const asking = askHidden(
      ['A: ', 'B: '],
      { stdin, stderr: { write: (text) => shown.push(text) } },
      new AbortController(),
    )
    stdin.write(keys)
    return [await asking.catch((reason) => reason), shown.join('')]
  }
  t.deepEqual(await type('sx\x7f3\rs3\r'), [['s3', 's3'], 'A: \nB: \n'])
  t.deepEqual(await type('s\x03'), ['SIGINT', 'A: \n'])
  t.deepEqual(await type('\x04'), [['', ''], 'A: \nB: \n'])
})
