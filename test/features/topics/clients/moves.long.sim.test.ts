/** T19: a client that moves gets no number twice, and none out of order. */

import test from 'ava'
import type { Item } from '../../../../src/features/topics/clients/items.ts'
import { SeenSequences } from '../../../../src/features/topics/clients/seen-sequences.ts'
import { forEachSeed } from '../../../../src/sim/index.ts'
import { playMoves } from './moves.ts'

const stream = { from: 'alpha', incarnation: 1, topic: 'x' }

function message(seq: number, more = {}): Item {
  const about = { ...stream, seq, ageMs: 0, headers: {}, ...more }
  return { body: { type: 'none', bytes: new Uint8Array(0) }, about }
}

function passed(seen: SeenSequences, items: readonly Item[]): boolean[] {
  return items.map((item) => seen.admit(item) !== undefined)
}

test('T19: SeenSequences admits only rising sequence numbers per publisher, incarnation and topic', (t) => {
  const seen = new SeenSequences({})
  t.deepEqual(passed(seen, [message(5), message(4), message(5), message(6)]), [true, false, false, true])
  const others = [{ from: 'bravo' }, { incarnation: 2 }, { topic: 'y' }].map((other) => message(1, other))
  t.deepEqual(passed(seen, others), [true, true, true])
  const gap = { ...stream, reason: 'evicted' } as const
  t.is(seen.admit({ gap: { ...gap, first: 3, last: 6 } }), undefined)
  t.deepEqual(seen.admit({ gap: { ...gap, first: 3, last: 8 } }), { gap: { ...gap, first: 7, last: 8 } })
})

test('T19: SeenSequences admits the older messages that history or retained asks for, and no others', (t) => {
  const withHistory = new SeenSequences({ history: 2 })
  t.deepEqual(passed(withHistory, [message(5), message(3), message(4)]), [true, false, true])
  const value = message(9, { retained: true, replayed: true })
  const withValues = new SeenSequences({ retained: true })
  t.deepEqual(passed(withValues, [value, message(8), value, message(8)]), [true, true, true, false])
})

test('T19: through freezes and partitions, clients get each message once and in order, or a gap report', async (t) => {
  await forEachSeed({ from: 1, count: 3, report: t.log }, async (run) => {
    t.deepEqual((await playMoves(run)).faults, [])
  })
})
