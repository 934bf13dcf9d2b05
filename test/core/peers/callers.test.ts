/**
 * The memories of those who call: who returns in time is known, and the number of memories is bounded.
 */

import test from 'ava'
import { CALLER_KEPT_MS, CallerRegistry, MAX_CALLERS } from '../../../src/core/peers/callers.ts'
import { hello, incarnation } from '../../support/samples.ts'

function callers(): CallerRegistry<object> {
  return new CallerRegistry(() => ({}))
}

test('S15: CallerRegistry keeps the state and dedupe window of an incarnation that reconnects in time', (t) => {
  const known = callers()
  const first = known.enter(hello())
  known.leave(1000, first)
  const second = known.enter(hello())
  t.is(second.memory, first.memory)
  t.is(second.window, first.window)
})

test('S15: CallerRegistry gives a different incarnation, role or name its own dedupe window', (t) => {
  const known = callers()
  const windows = [
    known.enter(hello()),
    known.enter(hello({ incarnation: incarnation(2) })),
    known.enter(hello({ role: 'client' })),
    known.enter(hello({ name: 'charlie' })),
  ].map(({ window }) => window)
  t.is(new Set(windows).size, 4)
})

test('S15: CallerRegistry drops a disconnected caller after CALLER_KEPT_MS, and never reuses its window number', (t) => {
  const known = callers()
  const first = known.enter(hello())
  known.leave(0, first)
  const other = known.enter(hello({ name: 'charlie' }))
  known.leave(CALLER_KEPT_MS - 1, other)
  t.is(known.size, 2, 'not yet')
  known.leave(CALLER_KEPT_MS, known.enter(hello({ name: 'charlie' })))
  t.is(known.size, 1)
  t.true(known.enter(hello()).window > other.window)
})

test('S15: a connected caller stays in CallerRegistry and does not block the expiry of others', (t) => {
  const known = callers()
  known.leave(0, known.enter(hello({ name: 'charlie' })))
  const member = known.enter(hello({ name: 'charlie' }))
  for (let count = 1; count <= 10; count += 1) {
    known.leave(count * CALLER_KEPT_MS, known.enter(hello({ role: 'client', name: `client-${count}` })))
  }
  t.is(known.size, 2, 'the member and the last client')
  t.is(known.enter(hello({ name: 'charlie' })), member)
})

test('S15: above MAX_CALLERS, the callers that disconnected first are evicted, never a connected one', (t) => {
  const known = callers()
  const here = known.enter(hello({ name: 'charlie' }))
  for (let count = 1; count <= MAX_CALLERS + 50; count += 1) {
    known.leave(count, known.enter(hello({ role: 'client', name: `client-${count}` })))
  }
  t.is(known.size, MAX_CALLERS)
  const names = new Set([...known.all()].map(({ key }) => key))
  t.true(names.has(here.key))
  t.false(names.has('client/client-51/1'))
  t.true(names.has('client/client-52/1'))
})

test('S15: client churn does not evict a disconnected member from CallerRegistry', (t) => {
  const known = callers()
  const member = known.enter(hello())
  known.leave(0, member)
  for (let count = 1; count <= MAX_CALLERS + 50; count += 1) {
    known.leave(count, known.enter(hello({ role: 'client', name: `client-${count}` })))
  }
  t.is(known.size, MAX_CALLERS)
  t.is(known.enter(hello()).window, member.window)
})

test('S15: a caller with two sessions does not expire while one of them is still open', (t) => {
  const known = callers()
  const first = known.enter(hello())
  known.enter(hello())
  known.leave(0, first)
  known.leave(CALLER_KEPT_MS, known.enter(hello({ name: 'charlie' })))
  t.is(known.enter(hello()).window, first.window)
})

test('CallerRegistry.leftFirst lists disconnected callers first, in the order of their disconnects', (t) => {
  const known = callers()
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((name) => known.enter(hello({ name })))
  for (const left of [c, a]) if (left !== undefined) known.leave(10, left)
  t.deepEqual([...known.leftFirst()], [c, a, b, d])
})

test('S15: CallerRegistry invokes its eviction callback once for an expired caller', (t) => {
  const forgotten: object[] = []
  const known = new CallerRegistry<object>(
    ({ name }) => ({ name }),
    (memory) => forgotten.push(memory),
  )
  known.leave(0, known.enter(hello({ name: 'charlie' })))
  known.leave(CALLER_KEPT_MS - 1, known.enter(hello()))
  t.deepEqual(forgotten, [])
  known.leave(CALLER_KEPT_MS, known.enter(hello()))
  t.deepEqual(forgotten, [{ name: 'charlie' }])
})
