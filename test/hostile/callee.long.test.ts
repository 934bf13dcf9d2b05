/**
 * Bad manners of those whom a node dials: a false peer that answers nonsense, refuses without end, or never
 * lets a link rest. Each call of the node still settles, in time and honestly, and the node serves others on.
 */

import type { ExecutionContext } from 'ava'
import type { Incarnation } from '../../src/base/ids.ts'
import { seededRandom } from '../../src/base/random.ts'
import { type Message, REJECT_REASONS, type RejectReason } from '../../src/core/wire/messages.ts'
import type { Node } from '../../src/index.ts'
import { test } from '../support/both-sockets.ts'
import { EventLog, errorOf, LogLines, peersOf, portOf, quiet, startNode, until } from '../support/mesh.ts'
import { type FalseManners, FalsePeer, framesOf, welcome } from '../support/raw-socket.ts'

const NO_BODY = { type: 'none', bytes: new Uint8Array() } as const

/** Alpha with a false bravo and a true charlie. */
interface Deceived {
  readonly alpha: Node
  readonly bravo: FalsePeer
  readonly events: EventLog
  readonly log: LogLines
  /** Proves that alpha still works with the others. */
  works(): Promise<void>
}

async function startDeceived(t: ExecutionContext, manners: FalseManners): Promise<Deceived> {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'])
  const bravo = await FalsePeer.start(t, `tcp://127.0.0.1:${portOf(peers, 'bravo')}`, manners)
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers, log })
  const events = new EventLog(alpha)
  const charlie = await startNode(t, { name: 'charlie', peers })
  charlie.handle('echo', (body) => body)
  await until(() => alpha.peers()[1]?.link === 'open', 'charlie is linked')
  const works = async (): Promise<void> => {
    t.is(await alpha.call('echo', 'still there', { to: 'charlie' }), 'still there')
    t.is(events.count('peer:dead charlie'), 0)
  }
  return { alpha, bravo, events, log, works }
}

/** Says Welcome, and treats requests and sends as told. */
function welcoming(manners: FalseManners): FalseManners {
  return (message, answer) => {
    if (message.kind === 'hello') answer(...framesOf(welcome()))
    else manners(message, answer)
  }
}

function linked(alpha: Node): Promise<boolean> {
  return until(() => alpha.peers()[0]?.link === 'open', 'bravo is linked')
}

test.serial(
  'replies with unknown sequence numbers count as protocol violations, and the call fails with TIMEOUT',
  async (t) => {
    const manners = welcoming((message, answer) => {
      if (message.kind !== 'request') return
      for (const off of [1000, 2 ** 40]) {
        answer(...framesOf({ kind: 'reply', sequence: message.sequence + off, body: NO_BODY }))
      }
    })
    const { alpha, works, log } = await startDeceived(t, manners)
    await linked(alpha)
    const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', timeout: 600, retries: 0 }))
    t.like(error, { code: 'TIMEOUT', outcome: 'unknown', safeToRetry: false })
    t.is(alpha.status().counters.violations, 2)
    t.is(log.matching(/"bravo" sent a reply to nothing/).length, 1)
    t.regex(log.matching(/a reply to nothing/)[0] ?? '', /^warn 127\.0\.0\.1:\d+/)
    await works()
  },
)

test('a second reply to the same request is ignored', async (t) => {
  const manners = welcoming((message, answer) => {
    if (message.kind !== 'request') return
    const reply = (byte: number): Message => ({
      kind: 'reply',
      sequence: message.sequence,
      body: { type: 'msgpack', bytes: Buffer.from([byte]) },
    })
    answer(...framesOf(reply(1), reply(2), reply(3)))
  })
  const { alpha, works } = await startDeceived(t, manners)
  await linked(alpha)
  t.is(await alpha.call('x', undefined, { to: 'bravo' }), 1)
  t.is(await alpha.call('x', undefined, { to: 'bravo' }), 1)
  await works()
})

test('a reply that cannot be decoded fails the call with REJECTED and the outcome "handled"', async (t) => {
  const manners = welcoming((message, answer) => {
    if (message.kind !== 'request') return
    const body = { type: 'msgpack', bytes: Buffer.alloc(500, 0x91) } as const
    answer(...framesOf({ kind: 'reply', sequence: message.sequence, body }))
  })
  const { alpha, works } = await startDeceived(t, manners)
  await linked(alpha)
  const error = await errorOf(t, alpha.call('x', undefined, { to: 'bravo' }))
  t.like(error, { code: 'REJECTED', outcome: 'handled', safeToRetry: false, peer: 'bravo' })
  t.regex(error.message, /^Cannot read the reply of "bravo" to "x": /)
  const cast = await alpha.broadcast('echo', 'body')
  t.is(cast.acked.length + cast.missing.length, 2)
  await works()
})

const MAY_HAVE_RUN: readonly RejectReason[] = ['handler-failed', 'forgotten', 'cancelled']

test('a REJECT with any reason byte fails the call, and an unknown reason is not safe to retry', async (t) => {
  let reason = 0
  const manners = welcoming((message, answer) => {
    if (message.kind !== 'request') return
    const reject = { kind: 'reject', reason: 'closing', code: '', text: '' } as const
    const [frame] = framesOf({ ...reject, sequence: message.sequence })
    // Behind the reason are the lengths of an empty code and an empty text.
    frame?.writeUInt8(reason, frame.length - 5)
    answer(frame as Buffer)
  })
  const { alpha, works } = await startDeceived(t, manners)
  await linked(alpha)
  for (reason = 0; reason < 256; reason += 1) {
    if (reason === 120) await works()
    const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', timeout: 2000, retries: 0 }))
    t.not(error.code, 'TIMEOUT')
    // With an unknown reason, the handler may have run.
    const word = REJECT_REASONS[reason] ?? 'forgotten'
    t.is(error.safeToRetry, !MAY_HAVE_RUN.includes(word), `${reason}: ${error.code}`)
  }
  await works()
})

test.serial('a WELCOME with the wrong node name opens no link, and a call fails with NOT_SENT', async (t) => {
  const { alpha, bravo, events, works } = await startDeceived(t, (message, answer) => {
    if (message.kind === 'hello')
      answer(...framesOf(welcome({ name: 'charlie' }), welcome({ name: 'mallory' })))
  })
  await until(() => bravo.count('hello') > 0, 'the Hello is answered')
  const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', timeout: 300, retries: 0 }))
  t.like(error, { code: 'NOT_SENT', outcome: 'not-sent', safeToRetry: true })
  t.is(events.count('link:up bravo'), 0)
  t.not(alpha.peers()[0]?.link, 'open')
  await works()
})

test('a WELCOME with a new incarnation fails the pending call with PEER_RESTARTED', async (t) => {
  let run = 1
  const { alpha, works } = await startDeceived(t, (message, answer) => {
    if (message.kind === 'hello') answer(...framesOf(welcome({ incarnation: run as Incarnation })))
    if (message.kind !== 'request') return
    run += 1
    answer(...framesOf(welcome({ incarnation: run as Incarnation })))
  })
  await linked(alpha)
  for (let round = 0; round < 20; round += 1) {
    const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', timeout: 2000, retries: 0 }))
    t.like(error, { code: 'PEER_RESTARTED', outcome: 'unknown', safeToRetry: false })
  }
  await works()
})

test.serial(
  'a flood of REFUSE messages is logged once, and does not make the node repeat its HELLO rapidly',
  async (t) => {
    const { alpha, bravo, events, log, works } = await startDeceived(t, (message, answer) => {
      if (message.kind !== 'hello') return
      const refuse = { kind: 'refuse', reason: 'network', text: 'Not with me' } as const
      for (let count = 0; count < 200; count += 1) answer(...framesOf(refuse, refuse, refuse))
    })
    t.like(await events.first('link:refused bravo'), { reason: 'network', text: 'Not with me' })
    await quiet(600)
    t.true(events.count('link:refused bravo') <= bravo.count('hello'))
    t.true(bravo.count('hello') <= 3, `${bravo.count('hello')} Hellos`)
    t.is(log.matching(/peer bravo refused this node \(network\): Not with me/).length, 1)
    t.not(alpha.peers()[0]?.link, 'open')
    await works()
  },
)

test('a peer that asks for a new HELLO after each WELCOME causes no busy loop of handshakes', async (t) => {
  const { bravo, works } = await startDeceived(t, (message, answer) => {
    if (message.kind === 'hello') answer(...framesOf(welcome(), { kind: 'say-hello' }))
  })
  await until(() => bravo.count('hello') >= 1, 'a Hello')
  await quiet(1500)
  t.true(bravo.count('hello') <= 10, `${bravo.count('hello')} Hellos in 1.5 s`)
  await works()
})

test('send() times out on ACKs for other sequence numbers, and resolves on a range that includes its own', async (t) => {
  const last = Number.MAX_SAFE_INTEGER
  let ranges: readonly { first: number; last: number }[] = []
  const manners = welcoming((message, answer) => {
    if (message.kind === 'send') answer(...framesOf({ kind: 'ack', ranges }))
  })
  const { alpha, works } = await startDeceived(t, manners)
  await linked(alpha)
  for (ranges of [
    [{ first: 500, last: 600 }],
    [
      { first: last - 1, last: last - 1 },
      { first: last, last },
    ],
    Array.from({ length: 64 }, (_, index) => ({ first: 1000 + index * 2, last: 1000 + index * 2 })),
    [],
  ]) {
    const error = await errorOf(t, alpha.send('x', 1, { to: 'bravo', timeout: 100 }))
    t.like(error, { code: 'TIMEOUT', outcome: 'unknown', safeToRetry: false })
  }
  ranges = [{ first: 1, last }]
  t.is((await alpha.send('x', 1, { to: 'bravo', timeout: 1000 })).outcome, 'delivered')
  await works()
})

test('requests, sends and cancels received on an outgoing link count as protocol violations, and run no handler', async (t) => {
  const manners = welcoming((message, answer) => {
    if (message.kind !== 'request') return
    const { sequence } = message
    answer(
      ...framesOf(
        { ...message, verb: 'count' },
        { kind: 'send', sequence, expiresAt: 0, verb: 'count', body: NO_BODY },
        { kind: 'cancel', sequence },
        { kind: 'reply', sequence, body: NO_BODY },
      ),
    )
  })
  const { alpha, works } = await startDeceived(t, manners)
  await linked(alpha)
  let runs = 0
  alpha.handle('count', () => {
    runs += 1
  })
  await alpha.call('x', undefined, { to: 'bravo' })
  t.is(runs, 0)
  t.is(alpha.status().counters.violations, 3)
  await works()
})

test.serial(
  'all calls settle and the node keeps working when a peer sends thousands of random and corrupt replies',
  async (t) => {
    const random = seededRandom(20_261_121)
    const noise = (): Buffer => Buffer.from(Array.from({ length: random.below(60) }, () => random.below(256)))
    const manners: FalseManners = (message, answer) => {
      if (message.kind === 'hello') answer(...framesOf(welcome()))
      for (let count = 0; count < 20; count += 1) {
        const [frame] = framesOf(
          { kind: 'reply', sequence: 1 + random.below(200), body: { type: 'msgpack', bytes: noise() } },
          { kind: 'ack', ranges: [{ first: 1 + random.below(50), last: 100 }] },
        )
        if (random.below(2) === 0) frame?.writeUInt8(random.below(256), random.below(frame.length))
        answer(frame as Buffer)
      }
    }
    const { alpha, works } = await startDeceived(t, manners)
    await linked(alpha)
    const calls = Array.from({ length: 300 }, (_, index) => {
      if (index % 3 === 0) return alpha.send('x', index, { to: 'bravo', timeout: 1500 })
      return alpha.call('x', index, { to: 'bravo', timeout: 500, retries: 2 })
    })
    const settled = await Promise.allSettled(calls)
    t.is(settled.length, 300)
    // On a slow machine, the calls time out before the answers are read.
    await until(() => alpha.status().counters.violations > 50, 'over 50 violations are counted')
    await works()
  },
)
