/** The count of one broadcast: each expected peer once, and when it is enough. */

import test from 'ava'
import fc from 'fast-check'
import { BroadcastCollector, type StopRule } from '../../src/core/broadcast.ts'
import { NO_BODY } from '../support/samples.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e']

test('BroadcastCollector ends after the acks that its stop rule requires: all, majority or a count', (t) => {
  const table: [StopRule, (readonly [number, boolean])[]][] = [
    ['all', [0, 1, 2, 3, 4, 5].map((count) => [count, true])],
    ['majority', [0, 1, 1, 2, 2, 3].map((count) => [count, true])],
    [2, [0, 1, 2, 2, 2, 2].map((count, expected) => [count, expected >= 2])],
  ]
  for (const [rule, wanted] of table) {
    const counted = wanted.map((_, expected) => {
      const broadcast = new BroadcastCollector(0, NAMES.slice(0, expected), rule)
      let acks = 0
      while (!broadcast.isOver) broadcast.ack(1, NAMES[acks++] ?? '', NO_BODY)
      return [acks, broadcast.isMet]
    })
    t.deepEqual(counted, wanted as never, `${rule}`)
  }
})

test('BroadcastCollector lists the remaining peers as not-awaited once a majority has acked', (t) => {
  const broadcast = new BroadcastCollector(100, ['bravo', 'charlie', 'delta'], 'majority')
  t.false(broadcast.ack(103, 'delta', NO_BODY))
  t.true(broadcast.ack(107, 'bravo', NO_BODY))
  t.false(broadcast.ack(108, 'charlie', NO_BODY))
  t.false(broadcast.miss({ peer: 'charlie', reason: 'dead', text: 'gone' }))
  t.deepEqual(
    broadcast.acked.map(({ peer, ms }) => [peer, ms]),
    [
      ['delta', 3],
      ['bravo', 7],
    ],
  )
  t.like(broadcast.missing, [{ peer: 'charlie', reason: 'not-awaited' }])
})

test('BroadcastCollector ends once and lists each expected peer once, for any order of acks and misses', (t) => {
  const move = fc.record({ peer: fc.constantFrom(...NAMES, 'zulu'), isAck: fc.boolean() })
  fc.assert(
    fc.property(fc.array(move), fc.constantFrom('all' as const, 'majority' as const, 3), (moves, rule) => {
      const broadcast = new BroadcastCollector(0, NAMES, rule)
      let ends = 0
      for (const { peer, isAck } of moves) {
        const isEnd = isAck
          ? broadcast.ack(0, peer, NO_BODY)
          : broadcast.miss({ peer, reason: 'timeout', text: '' })
        if (isEnd) ends += 1
      }
      const counted = [...broadcast.acked, ...broadcast.missing].map(({ peer }) => peer)
      const isRight = !broadcast.isOver || counted.sort().join() === NAMES.join()
      return isRight && new Set(counted).size === counted.length && ends === (broadcast.isOver ? 1 : 0)
    }),
    { seed: 13, numRuns: 300 },
  )
  t.pass()
})
