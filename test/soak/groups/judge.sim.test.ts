/** The judge's excuses for a loss in a partition and for a needless gap, on histories that are made up. */

import test from 'ava'
import { countExcuses, judge, keyOf, newChronicle } from './judge.ts'

const MESSAGE = { from: 'script', incarnation: 1, topic: 'orders/1', seq: 1, at: 2000 }
const LOST = ['1 of script at 2000 is lost, although it was confirmed']

const replica = (by: string, hasMessage: boolean, from = 0, to = Number.POSITIVE_INFINITY) => ({
  by,
  from,
  to,
  messages: new Set(hasMessage ? [keyOf(MESSAGE)] : []),
})

/** The whole condition of the manual. The partition lasts from 1000 to 5000, and `b` confirms the message. */
const WHOLE = {
  sides: [['script', 'b', 'c', 'd'], ['a']] as string[][] | undefined,
  replicas: [replica('a', false), replica('b', true), replica('c', true)],
  crashes: { b: 3000, c: 3500 } as Record<string, number>,
  closedAt: 2500 as number | undefined,
}

function historyOf(changes: Partial<typeof WHOLE>) {
  const { sides, replicas, crashes, closedAt } = { ...WHOLE, ...changes }
  const chronicle = { ...newChronicle(false), replicas, faults: [{ from: 1000, to: 5000, sides }] }
  chronicle.sent.set(1, { ...MESSAGE, isConfirmed: true, closedAt })
  // This warning satisfies the rule for all messages, so that only the rule for confirmed ones decides.
  chronicle.warnings.push({ by: 'script', text: 'messages of script may be lost', at: 2500 })
  const incidents = Object.entries(crashes).map(([name, atMs]) => ({ kind: 'crash' as const, name, atMs }))
  return [chronicle, { incidents, trace: [], errors: [] }] as const
}

const ACCEPTED: Record<string, Partial<typeof WHOLE>> = {
  'its publisher closed and all replicas of its side crashed, within a partition': {},
  'its publisher and all replicas of its side crashed, within a partition': {
    closedAt: undefined,
    crashes: { ...WHOLE.crashes, script: 2500 },
  },
  'the only surviving replica of its side started after the others had crashed': {
    replicas: [...WHOLE.replicas, replica('d', false, 4000)],
  },
  'the only survivor of its side was no longer a replica when the others crashed': {
    replicas: [...WHOLE.replicas, replica('d', true, 0, 2200)],
  },
}

const REFUSED: Record<string, Partial<typeof WHOLE>> = {
  'the fault was a freeze or a one-way link failure, not a partition': { sides: undefined },
  'it also reached a replica on the other side of the partition': {
    replicas: [replica('a', true), replica('b', true), replica('c', true)],
  },
  'it reached both sides of the partition, although all replicas that had it crashed': {
    replicas: [replica('a', true), replica('b', true), replica('c', true)],
    crashes: { ...WHOLE.crashes, a: 3000 },
  },
  'a replica that had it survived the partition': { crashes: { b: 3000 } },
  'a replica of its side survived the partition without having it': {
    replicas: [...WHOLE.replicas, replica('d', false)],
  },
  'a replica that started after the crashes still got it': {
    replicas: [...WHOLE.replicas, replica('d', true, 4000)],
  },
  'its last replica crashed only after the partition': { crashes: { b: 3000, c: 6000 } },
  'its last replica dropped it instead of crashing': {
    replicas: [replica('b', true), replica('c', true, 0, 3200)],
  },
  'its publisher closed only after the partition': { closedAt: 6000 },
  'its publisher still runs': { closedAt: undefined },
  'no replica crashed': { crashes: {} },
}

for (const [situation, changes] of Object.entries(ACCEPTED))
  test(`judge() accepts the loss of a confirmed message if ${situation}`, (t) => {
    t.deepEqual(judge(...historyOf(changes)), [])
    t.is(countExcuses(...historyOf(changes)).confirmedLostWithSide, 1)
  })

for (const [situation, changes] of Object.entries(REFUSED))
  test(`judge() reports the loss of a confirmed message if ${situation}`, (t) => {
    t.deepEqual(judge(...historyOf(changes)), LOST)
  })

for (const [
  situation,
  { youngCloses = [{ by: 'new', from: 100, to: 200 }], blocked = ['a', 'b'] },
  count,
] of [
  ['a new worker closes while all replicas are blocked', {}, 0],
  ['a new worker closes while one replica is not blocked', { blocked: ['a'] }, 1],
  ['all replicas are blocked, but no new worker closes', { youngCloses: [] }, 1],
])
  test(`judge() ${count ? 'reports' : 'accepts'} the gap "closed" if ${situation}`, (t) => {
    const chronicle = {
      ...newChronicle(false),
      youngCloses,
      replicas: [replica('a', false), replica('b', false)],
      blocks: blocked.map((by) => ({ by, from: 0, to: 3000 })),
      gaps: [{ reason: 'closed', from: 'script', at: 150 }],
    }
    t.is(judge(chronicle, { incidents: [], trace: [], errors: [] }).length, count)
  })
