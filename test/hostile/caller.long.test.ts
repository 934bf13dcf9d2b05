/**
 * Bad manners of those who dial a node, one by one: each is counted, told in the log once, answered where an
 * answer makes sense, and harms nobody else.
 */

import { connect as connectTcp } from 'node:net'
import type { ExecutionContext } from 'ava'
import { Request } from 'zeromq'
import type { Incarnation } from '../../src/base/ids.ts'
import type { Message } from '../../src/core/wire/messages.ts'
import type { LoadedPeers, Node } from '../../src/index.ts'
import { test } from '../support/both-sockets.ts'
import { EventLog, LogLines, peersOf, startClient, startNode, until } from '../support/mesh.ts'
import { framesOf, hello, RawDealer, request } from '../support/raw-socket.ts'

const MIB = 1024 * 1024

/** A node under attack, with everything that it says. */
interface Target {
  readonly node: Node
  readonly log: LogLines
  readonly events: EventLog
  readonly peers: LoadedPeers
  readonly dealer: RawDealer
  /**
   * Waits until so many violations are counted, proves that no more were, and that the node still serves
   * others.
   */
  violations(count: number): Promise<void>
}

async function startTarget(t: ExecutionContext): Promise<Target> {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  const node = await startNode(t, { name: 'alpha', peers, log })
  node.handle('echo', (body) => body)
  const dealer = new RawDealer(t, node.address)
  const violations = async (count: number): Promise<void> => {
    const counted = (): number => node.status().counters.violations
    await until(() => counted() >= count, `${count} violations, not ${counted()}`)
    const client = await startClient(t, 'alpha', { peers })
    t.is(await client.call('echo', 'still there'), 'still there')
    t.is(counted(), count)
  }
  return { node, log, events: new EventLog(node), peers, dealer, violations }
}

/** Frames that no node should ever send, and what a node says of them. */
const badFrames: readonly (readonly [string, readonly Buffer[], RegExp])[] = [
  ['random bytes', [Buffer.from('GET / HTTP/1.1\r\n\r\n')], /the letter z.*plain ZeroMQ messages.*HTTP/],
  ['an unknown frame format', [Buffer.from([0x7a, 9, 1, 4])], /Frame 1 has format 9, only 1 is known/],
  ['a header without an envelope', [Buffer.from([0x7a, 1])], /Frame 1 has no envelope/],
  ['half a header', [Buffer.from([0x7a])], /Frame 1 ends inside its header/],
  ['an empty frame', [Buffer.alloc(0)], /A frame is empty/],
  ['an empty second frame', [...framesOf(hello()), Buffer.alloc(0)], /A frame is empty/],
  [
    'a message of three frames',
    [Buffer.from('a'), Buffer.from('b'), Buffer.from('c')],
    /3 frames, at most 2/,
  ],
  ['a body frame after a HELLO', [...framesOf(hello()), Buffer.from('x')], /has no body for frame 2/],
  [
    'a truncated Hello',
    [(framesOf(hello())[0] as Buffer).subarray(0, -5)],
    /Envelope 1 .* it ends too early/,
  ],
  ['an envelope length beyond its frame', [Buffer.from([0x7a, 1, 0x7f, 0x10])], /it ends too early/],
]

for (const [title, frames, pattern] of badFrames) {
  test(`a node counts ${title} as a protocol violation, logs it once, and keeps serving`, async (t) => {
    const { dealer, log, events, violations } = await startTarget(t)
    await dealer.send(...frames)
    const event = await events.first('violation')
    t.regex('text' in event ? event.text : '', pattern)
    await dealer.send(...frames)
    await dealer.send(...frames)
    await violations(3)
    t.is(log.matching(pattern).length, 1)
    t.regex(log.matching(pattern)[0] ?? '', /^warn inbound \d+.* broke the protocol/)
  })
}

test('a message from a ZeroMQ REQ socket counts as a protocol violation, and the log names the socket type', async (t) => {
  const { node, violations, log } = await startTarget(t)
  const socket = new Request({ linger: 0 })
  t.teardown(() => socket.close())
  socket.connect(`tcp://${node.address}`)
  await socket.send('a question')
  await violations(1)
  t.is(log.matching(/A frame is empty.*a REQ socket.*HTTP.*protocol\.md/).length, 1)
})

test('a node keeps serving when TCP connections send HTTP, TLS or garbage instead of ZMTP', async (t) => {
  const { node, violations } = await startTarget(t)
  const port = Number(node.address.split(':').at(-1))
  for (const bytes of [
    'GET / HTTP/1.1\r\nHost: x\r\n\r\n',
    '\x16\x03\x01\x02\x00\x01',
    '',
    '\xff\x00'.repeat(5000),
  ]) {
    const socket = connectTcp(port, '127.0.0.1')
    t.teardown(() => socket.destroy())
    socket.on('error', () => {})
    socket.write(Buffer.from(bytes, 'latin1'))
  }
  await violations(0)
})

/** Hellos that must be refused, with the reason and a part of the sentence. */
const badHellos: readonly (readonly [string, Parameters<typeof hello>[0], string, RegExp])[] = [
  [
    'with an unsupported protocol version',
    { minVersion: 7, maxVersion: 9 },
    'version',
    /speaks protocol 1 to 1, not 7 to 9/,
  ],
  ['from another network', { network: 'other' }, 'network', /This is network "zmqnet", not "other"/],
  ['for another node', { expects: 'bravo' }, 'wrong-node', /This is "alpha", not "bravo"/],
  [
    'without node metadata',
    { role: 'node', name: 'mallory', card: undefined },
    'malformed',
    /has no node metadata/,
  ],
  [
    'with the name of the receiving node',
    { role: 'node', name: 'alpha', incarnation: Number.MAX_SAFE_INTEGER as Incarnation },
    'name-taken',
    /own name/,
  ],
]

for (const [title, changes, reason, pattern] of badHellos) {
  test(`a HELLO ${title} gets a REFUSE that states the reason`, async (t) => {
    const { dealer, log, events, node, violations } = await startTarget(t)
    await dealer.say(hello({ name: 'guest', ...changes }))
    const refuse = await dealer.first('refuse')
    t.is(refuse.reason, reason as typeof refuse.reason)
    t.regex(refuse.text, pattern)
    await dealer.say(hello({ name: 'guest', ...changes }), request(1, 'echo'))
    await dealer.first('say-hello')
    // What is wrong with its configuration is no violation of the protocol.
    await violations(0)
    t.is(events.count('hello:refused'), 2)
    // Meshes with different networks meet on one machine all the time, and ports change their owners.
    t.is(log.matching(pattern).length, reason === 'network' || reason === 'wrong-node' ? 0 : 1)
    t.deepEqual(
      node.peers().map(({ name }) => name),
      ['bravo'],
      'the sender is no peer',
    )
    // Suspect at first, and dead when nothing has been heard of it for long; but never alive.
    t.not(node.peers()[0]?.state, 'alive')
  })
}

test('a connection that sends HELLOs with 100 different names is logged only once', async (t) => {
  const { dealer, log, events } = await startTarget(t)
  for (let count = 0; count < 100; count += 1)
    await dealer.say(hello({ role: 'node', name: `mallory-${count}` }))
  await until(() => events.count('hello:refused') === 99, 'each but the first is reported')
  t.is(log.matching(/"mallory-\d+" was refused/).length, 1)
})

test('a HELLO with the name of a live, connected peer is refused as name-taken, and that peer is unaffected', async (t) => {
  const { node, dealer, peers, events } = await startTarget(t)
  const bravo = await startNode(t, { name: 'bravo', peers })
  bravo.handle('who', () => 'the true bravo')
  await Promise.all([node.ready(), bravo.ready()])
  // If bravo started slowly, alpha has reported it dead before.
  const losses = () => events.count('peer:restarted bravo') + events.count('peer:dead bravo')
  const earlierLosses = losses()
  await dealer.say(hello({ role: 'node', name: 'bravo', expects: 'alpha', incarnation: 5 as Incarnation }))
  const refuse = await dealer.first('refuse')
  t.is(refuse.reason, 'name-taken')
  t.is(await node.call('who', undefined, { to: 'bravo' }), 'the true bravo')
  t.is(await bravo.call('echo', 1, { to: 'alpha' }), 1)
  t.like(node.peers()[0], { state: 'alive', incarnation: bravo.incarnation })
  t.is(losses(), earlierLosses)
  t.is(node.status().counters.violations, 0)
})

test('a second HELLO with another name is refused as malformed, and the session stays usable', async (t) => {
  const { dealer, violations } = await startTarget(t)
  await dealer.say(hello({ name: 'first' }))
  await dealer.first('welcome')
  await dealer.say(hello({ name: 'second' }))
  t.is((await dealer.first('refuse')).reason, 'malformed')
  await dealer.say(request(1, 'echo'))
  t.is((await dealer.first('reply')).sequence, 1)
  await violations(0)
})

test('a request before the handshake runs no handler, and the node asks for a HELLO', async (t) => {
  const { node, dealer, violations } = await startTarget(t)
  let runs = 0
  node.handle('count', () => {
    runs += 1
  })
  await dealer.say(request(1, 'count'), request(2, 'count'))
  await dealer.first('say-hello')
  await violations(0)
  t.is(runs, 0)
  await dealer.say(hello(), request(1, 'count'))
  await dealer.first('reply')
  t.is(runs, 1)
})

test('each unsolicited response on an incoming connection counts as a protocol violation, and the session stays usable', async (t) => {
  const { dealer, violations } = await startTarget(t)
  await dealer.say(hello())
  await dealer.first('welcome')
  const body = { type: 'none', bytes: new Uint8Array() } as const
  const answers: readonly Message[] = [
    { kind: 'reply', sequence: 99, body },
    { kind: 'reject', sequence: 99, reason: 'closing', code: '', text: 'x' },
    { kind: 'reject', sequence: 99, reason: 'closing', code: '', text: 'x' },
    { kind: 'ack', ranges: [{ first: 1, last: 2 ** 40 }] },
    { kind: 'refuse', reason: 'network', text: 'x' },
    { kind: 'say-hello' },
    {
      kind: 'welcome',
      version: 1,
      name: 'x',
      incarnation: 1 as Incarnation,
      window: 1,
      capabilities: 0,
      maxBodyBytes: 1,
      hash: 0,
    },
  ]
  for (const answer of answers) await dealer.say(answer)
  await dealer.say(request(1, 'echo'))
  await dealer.first('reply')
  await violations(answers.length)
})

test('an envelope of an unknown kind counts as a protocol violation, and the rest of its frame is processed', async (t) => {
  const { dealer, log, violations } = await startTarget(t)
  const [known] = framesOf(hello(), request(1, 'echo'))
  await dealer.send(Buffer.concat([known as Buffer, Buffer.from([0, 3, 0x7e, 1, 2])]))
  await dealer.first('reply')
  await violations(1)
  t.is(log.matching(/1 envelopes? of an unknown kind/).length, 1)
})

test('an unchunked body above 1 MiB counts as a protocol violation, and the connection stays usable', async (t) => {
  const { dealer, violations } = await startTarget(t)
  await dealer.say(hello())
  await dealer.first('welcome')
  const large = { type: 'raw', bytes: Buffer.alloc(MIB + 1) } as const
  await dealer.say(request(1, 'echo', { body: large } as Partial<Message>))
  await dealer.say(request(2, 'echo'))
  t.is((await dealer.first('reply')).sequence, 2)
  await violations(1)
})

test("a frame above the transport's size limit closes its connection, and the node keeps serving", async (t) => {
  const { dealer, violations } = await startTarget(t)
  await dealer.say(hello())
  await dealer.first('welcome')
  await dealer.send(Buffer.from([0x7a, 1, 2, 0x10]), Buffer.alloc(3 * MIB))
  await dealer.say(request(1, 'echo'))
  // The dealer is dialed again by ZeroMQ itself and is a stranger then.
  await dealer.first('say-hello')
  await violations(0)
})

test('a malformed MessagePack body is rejected as bad-body, and its handler does not run', async (t) => {
  const { node, dealer, violations } = await startTarget(t)
  let runs = 0
  node.handle('count', () => {
    runs += 1
  })
  await dealer.say(hello())
  const bombs = [
    Buffer.from([0xc1]),
    Buffer.from([0xdf, 0xff, 0xff, 0xff, 0xff]),
    Buffer.alloc(1000, 0x91),
    Buffer.from([0xd9, 0xff]),
    Buffer.from([0x92, 0x01]),
    Buffer.alloc(MIB - 8, 0x80),
  ]
  for (const [index, bytes] of bombs.entries()) {
    await dealer.say(request(index + 1, 'count', { body: { type: 'msgpack', bytes } } as Partial<Message>))
  }
  const rejects = (): Message[] => dealer.heard.filter((message) => message.kind === 'reject')
  await until(() => rejects().length === bombs.length, 'all are refused')
  t.true(rejects().every((message) => message.kind === 'reject' && message.reason === 'bad-body'))
  t.is(runs, 0)
  await violations(0)
})

test('requests with repeated or skipped sequence numbers run the handler at most once per number', async (t) => {
  const { node, dealer } = await startTarget(t)
  let runs = 0
  node.handle('count', () => {
    runs += 1
    return runs
  })
  await dealer.say(hello())
  const last = Number.MAX_SAFE_INTEGER
  const sequences = [1, 1, 1, 5, 5, 3, 2 ** 31, 2 ** 31, last, last, 1, 5]
  for (const [index, sequence] of sequences.entries()) {
    await dealer.say(request(sequence, 'count'))
    // Repeats that arrive before the handler has run share one answer (R4), so each waits for the last one.
    await until(() => dealer.heard.length >= 2 + index, 'an answer')
  }
  const distinct = new Set(sequences).size
  t.true(runs <= distinct, `${runs} runs for ${distinct} numbers`)
  t.true(runs >= 4)
})

test('a caller that never reads its replies gets backpressure, and other clients are still served', async (t) => {
  const { node, peers } = await startTarget(t)
  let runs = 0
  node.handle('big', () => {
    runs += 1
    return Buffer.alloc(200_000)
  })
  const deaf = new RawDealer(t, node.address, { reads: false })
  await deaf.say(hello())
  // Asks for 100 MB at once: the limit for waiting replies also limits how much of that is made.
  for (let sequence = 1; sequence <= 500; sequence += 1) await deaf.say(request(sequence, 'big'))
  const client = await startClient(t, 'alpha', { peers })
  for (let round = 0; round < 50; round += 1) t.is(await client.call('echo', round), round)
  await until(() => runs + node.status().pending === 500, 'all requests are there')
  t.true(runs < 500, `${runs} ran`)
  t.is(await client.call('echo', 'at last'), 'at last')
})
