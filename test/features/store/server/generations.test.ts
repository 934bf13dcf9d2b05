/**
 * The comparison of generations, which tells a store that went on from one that was restored.
 */

import test from 'ava'
import { continues, lineageOf, spanOf } from '../../../../src/features/store/server/generations.ts'
import type { Identity } from '../../../../src/features/store/server/meta.ts'

function identity(fields: Partial<Identity>): Identity {
  const stored = new Uint8Array()
  return { format: 1, id: 'store', offset: 0, generation: 'a', revision: 1, head: 1, stored, ...fields }
}

/** Generation a began at revision 1, b at 10 and c at 20. */
const THIRD = identity({
  generation: 'c',
  revision: 20,
  head: 25,
  ancestors: [
    { generation: 'a', from: 1, head: 7 },
    { generation: 'b', from: 10, head: 19 },
  ],
})

test('P11: lineageOf lists the ancestor generations of a store and the current one, oldest first', (t) => {
  t.deepEqual(lineageOf(THIRD), ['a', 'b', 'c'])
  t.deepEqual(lineageOf(identity({})), ['a'])
})

test('P11: spanOf returns the last revision of a store generation and the first of its successor', (t) => {
  t.deepEqual(spanOf(THIRD, 'a'), { head: 7, next: 10 })
  t.deepEqual(spanOf(THIRD, 'b'), { head: 19, next: 20 })
  t.deepEqual(spanOf(THIRD, 'c'), { head: Number.POSITIVE_INFINITY, next: Number.POSITIVE_INFINITY })
  t.is(spanOf(THIRD, 'unknown'), undefined)
})

test('P11: continues() accepts a later store generation only if it began after the last known revision', (t) => {
  t.true(continues(THIRD, THIRD, undefined))
  t.true(continues(identity({ head: 9 }), THIRD, undefined))
  t.false(continues(identity({ head: 10 }), THIRD, undefined))
})

test('P11: continues() is false for an older generation of the store, and for a different store', (t) => {
  t.false(continues(THIRD, identity({ head: 30 }), undefined))
  t.false(continues(THIRD, { ...THIRD, id: 'other' }, undefined))
})

test('P11: continues() accepts a store generation without ancestors only on the member that wrote it', (t) => {
  const cut = identity({ generation: 'd', revision: 26, head: 26, ancestors: [] })
  t.true(continues(THIRD, cut, 'd'))
  t.false(continues(THIRD, cut, undefined))
  t.false(continues(THIRD, { ...cut, revision: 25 }, 'd'))
})
