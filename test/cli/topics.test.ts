/** `zmqnet subscribe` and `zmqnet publish`: what they print and ask for. */

import test from 'ava'
import { MessageIterator } from '../../src/features/topics/subscribing/message-iterator.ts'
import type { Gap, PublishOptions, Received, SubscribeOptions } from '../../src/index.ts'
import { type FakeSettings, jsonLinesOf, jsonOf, libraryOf, runFake } from './fake-io.ts'

const MESSAGES: readonly Received[] = [
  { value: 21.5, topic: 'site/a', from: 'alpha', incarnation: 1, seq: 7, ageMs: 3, headers: {} },
  { value: 'warm', topic: 'site/b', from: 'bravo', incarnation: 1, seq: 1, ageMs: 60_000, headers: {} },
]
const GAPS: readonly Gap[] = [
  { from: 'alpha', topic: 'site/a', first: 2, last: 6, reason: 'evicted' },
  { from: 'bravo', reason: 'publisher-gone' },
]

async function subscribe(argv: readonly string[], settings: FakeSettings = {}) {
  const asked: [string, SubscribeOptions][] = []
  const library = libraryOf({
    ping: async () => 1,
    subscribe: async (filter: string, options: SubscribeOptions) => {
      asked.push([filter, options])
      for (const gap of GAPS) options.onGap?.(gap)
      const messages = new MessageIterator(() => {})
      const hand = async () => {
        for (const { value, ...about } of MESSAGES) await messages.handle(value, about)
        messages.close()
      }
      void hand()
      return messages
    },
  } as never)
  return { ...(await runFake(['subscribe', '-n', 'alpha', ...argv], { library, ...settings })), asked }
}

test('subscribe prints topic, value, sender and age on stdout, and gaps on stderr', async (t) => {
  const { out, err, exitCode, asked } = await subscribe(['site/#', '--history', '1'])
  t.is(exitCode, 0)
  t.is(out, 'site/a 21.5  (alpha, 3ms ago)\nsite/b warm  (bravo, 1m ago)\n')
  t.is(
    err,
    'Missing 5 messages of alpha on site/a: evicted\nMessages of bravo may be missing: publisher-gone\n',
  )
  t.like(asked[0], ['site/#', { history: 1 }])
})

test('subscribe prints one JSON object for each message and gap, and stops after --count', async (t) => {
  const { out, exitCode } = await subscribe(['site/#', '--json', '-c', '1'])
  t.is(exitCode, 0)
  const lines = jsonLinesOf(out)
  t.like(lines[0], { event: 'gap', reason: 'evicted', first: 2 })
  t.deepEqual(lines.slice(2), [{ event: 'message', ...MESSAGES[0] }])
})

async function publish(argv: readonly string[], result = {}, settings: FakeSettings = {}) {
  const asked: [string, unknown, PublishOptions][] = []
  const library = libraryOf({
    ping: async () => 1,
    publish: async (topic: string, value: unknown, options: PublishOptions) => {
      asked.push([topic, value, options])
      return { seq: 3, ok: true, acked: [], behind: [], ...result }
    },
  })
  return { ...(await runFake(['publish', '-n', 'alpha', ...argv], { library, ...settings })), asked }
}

test('publish takes its value as JSON, text or from stdin, and prints the sequence number', async (t) => {
  const { out, exitCode, asked } = await publish(['site/a', '21.5'])
  t.is(exitCode, 0)
  t.is(out, 'alpha published it as message 3 on site/a\n')
  t.deepEqual(asked, [['site/a', 21.5, {}]])
  t.deepEqual((await publish(['x', '-'], {}, { input: '{"a":1}\n' })).asked[0]?.[1], { a: 1 })
  t.deepEqual((await publish(['x', 'warm', '--keep', '1', '--expiry', '1m'])).asked[0], [
    'x',
    'warm',
    { keep: 1, expiry: 60_000 },
  ])
})

test('publish --until all names the lagging nodes and exits with 4 when not all confirm', async (t) => {
  const result = { ok: false, acked: ['bravo'], behind: ['charlie'] }
  const { out, exitCode, asked } = await publish(['x', '1', '--until', 'all'], result)
  t.is(exitCode, 4)
  t.deepEqual(asked[0]?.[2], { until: 'all' })
  t.is(out, 'alpha published it as message 3 on x; 1 node confirmed it; behind: charlie\n')
  t.deepEqual(jsonLinesOf((await publish(['x', '1', '--json'], result)).out), [
    { ok: false, node: 'alpha', topic: 'x', seq: 3, acked: ['bravo'], behind: ['charlie'] },
  ])
})

test('publish and subscribe exit with 2 for missing or invalid arguments', async (t) => {
  for (const [argv, message] of [
    [['publish', '-n', 'alpha', 'x'], /Missing argument: VALUE/],
    [['publish', '-n', 'alpha'], /Missing argument: TOPIC/],
    [['publish', '-n', 'alpha', 'x', '1', '--until', 'most'], /"most" is not all, majority or a number/],
    [['subscribe', '-n', 'alpha'], /Missing argument: FILTER/],
  ] as const) {
    const { err, exitCode } = await runFake(argv)
    t.is(exitCode, 2)
    t.regex(err, message)
  }
})

test('publish accepts a negative number as its value', async (t) => {
  const values: unknown[] = []
  const publish = async (_topic: string, value: unknown) => ({
    seq: values.push(value),
    ok: true,
    acked: [],
    behind: [],
  })
  const library = libraryOf({ ping: async () => 1, publish } as never)
  const { exitCode } = await runFake(['publish', '-n', 'alpha', 'site/temperature', '-5.5'], { library })
  t.deepEqual([exitCode, values], [0, [-5.5]])
})

test('publish --retain retains a value, and only --clear removes one', async (t) => {
  const retained = await publish(['lamp', 'ON', '--retain'])
  t.deepEqual(retained.asked, [['lamp', 'ON', { retain: true }]])
  t.is(retained.out, 'alpha retained it as message 3 on lamp\n')
  t.deepEqual((await publish(['lamp', '--clear'])).asked, [['lamp', undefined, { retain: true }]])
  for (const [argv, message] of [
    [['lamp', '--retain'], /Missing argument: VALUE; .* use --clear/],
    [['lamp', '-', '--retain'], /Standard input is empty/],
    [['lamp', 'ON', '--clear'], /--clear takes a topic and no value/],
  ] as const) {
    const { exitCode, err, asked } = await publish(argv)
    t.deepEqual([exitCode, asked], [2, []])
    t.regex(err, message)
  }
})

test('publish --retain names the replicas that have not saved the value, and exits with 4', async (t) => {
  const argv = ['lamp', 'ON', '--retain', '--until', 'all']
  const result = { ok: false, acked: ['bravo'], unsaved: ['bravo'] }
  const { exitCode, out } = await publish(argv, result)
  t.is(exitCode, 4)
  t.regex(out, /; not saved by: bravo/)
  t.like(jsonOf((await publish([...argv, '--json'], result)).out), result)
})

/** Runs a command against a topic that has this retained value. */
async function read(line: string, value: unknown) {
  const asked: unknown[] = []
  const library = libraryOf({
    ping: async () => 1,
    retained: async (_topic: string, options: unknown) => asked.push(options) && value,
    subscribe: async (topic: string, options: unknown) =>
      asked.push(options) && [{ topic, value, from: 'hall', ageMs: 1, retained: true }],
  } as never)
  return { ...(await runFake(line.split(' '), { library })), asked }
}

test('subscribe and retained print UTF-8 bytes as text, but as base64 with --json', async (t) => {
  const text = Buffer.from('21 °C')
  t.is((await read('subscribe t', text)).out, 't 21 °C  (hall, 1ms ago, retained)\n')
  t.is((await read('retained t', text)).out, '21 °C\n')
  t.is((await read('retained t --raw', text)).out, '21 °C')
  for (const line of ['subscribe t --json', 'retained t --json'])
    t.like(jsonOf((await read(line, text)).out), { topic: 't', value: { base64: text.toString('base64') } })
  for (const bytes of [Buffer.of(0, 1), Buffer.of(255)])
    t.regex((await read('subscribe t', bytes)).out, /^t {"base64":/)
})

test('subscribe and retained decode bytes with --as, and fall back to text for invalid JSON', async (t) => {
  for (const command of ['subscribe', 'retained'])
    for (const [as, value, expected, warning] of [
      ['json', Buffer.from('{"id":1234567890123456789}'), { id: '1234567890123456789' }, /^$/],
      ['json', Buffer.from('ON'), 'ON', /^Warning: .* not JSON\n$/],
      ['json', '1', '1', /^$/],
      ['text', Buffer.from('1'), '1', /^$/],
    ] as const) {
      const { out, err } = await read(`${command} t --json --as ${as}`, value)
      t.deepEqual(jsonOf(out).value, expected)
      t.regex(err, warning)
    }
  t.is((await read('subscribe t --as xml', 1)).exitCode, 2)
  t.like((await read('subscribe t --retained', 1)).asked, [{ retained: true }])
})

test('subscribe and retained distinguish a cleared topic from a null value', async (t) => {
  t.is((await read('subscribe t', undefined)).out, 't  (cleared by hall, 1ms ago)\n')
  t.true(jsonOf((await read('subscribe t --json', undefined)).out).cleared)
  t.false('cleared' in jsonOf((await read('subscribe t --json', null)).out))
  t.like(await read('retained t', null), { exitCode: 0, out: 'null\n' })
  t.like(await read('retained t', undefined), { exitCode: 5, out: '' })
})

test('publish --until group:NAME waits for that group, whose name may contain a colon', async (t) => {
  const { asked, exitCode } = await publish(['x', '1', '--until', 'group:eu:mail'])
  t.deepEqual([exitCode, asked[0][2].until], [0, { group: 'eu:mail' }])
  t.like(await publish(['x', '1', '--until', 'group:']), { exitCode: 2, asked: [] })
})

test('publish passes -H, --header and --wait on to client.publish', async (t) => {
  const argv = ['x', '1', '-H', 'tenant: acme', '--header', 'a=b', '--wait', '1m']
  const { asked } = await publish(argv, { ok: true, acked: [], behind: [] })
  t.deepEqual(asked[0]?.[2], { headers: { tenant: 'acme', a: 'b' }, wait: 60_000 })
})
