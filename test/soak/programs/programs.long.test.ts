/** The table and the checker of the run `programs`. Its processes need an idle machine, which the gate is not. */

import test from 'ava'
import { seededRandom } from '../../../src/base/random.ts'
import { check, isGrowing, measureRate } from './check.ts'
import { chooseRows, formatRow, listPairs, listRows, parseRow } from './rows.ts'

/** 30 items, one in each round of 100 ms. */
function historyOf(tookMs = () => 250) {
  const began = Array.from({ length: 30 }, (_, id) => ({ id, by: 'worker-1', atMs: 100 * id }))
  const ended = began.map((item) => ({ ...item, atMs: item.atMs + tookMs(item.id) }))
  return { round: began, began, ended, ran: [...ended], failed: [] }
}

test('chooseRows() covers every pair of parameter values, and parseRow() reverses formatRow()', (t) => {
  const rows = chooseRows(seededRandom(1), 1)
  t.deepEqual(...[rows, listRows()].map((some) => [...new Set(some.flatMap(listPairs))].sort()))
  t.deepEqual(rows.map(formatRow).map(parseRow), rows)
  t.throws(() => parseRow('call nothing'), { message: /no value "nothing"/ })
})

test('check() reports failed, lost, repeated and reordered work items', (t) => {
  const missesAfter = (plant) => {
    const history = historyOf()
    plant(history)
    return check(history, { runs: 1, isOrdered: true })
      .flatMap(({ what, isMet }) => (isMet ? [] : what))
      .join()
  }
  t.is(
    missesAfter(() => {}),
    '',
  )
  t.is(
    missesAfter(({ failed }) => failed.push({ note: 'TIMEOUT' })),
    'failed',
  )
  t.is(
    missesAfter(({ ran }) => ran.pop()),
    'lost',
  )
  t.is(
    missesAfter(({ ran }) => ran.push({ ...ran[0], by: 'worker-2' })),
    'ran twice',
  )
  t.is(
    missesAfter(({ ran }) => ran.reverse()),
    'out of order',
  )
})

test('isGrowing() is true for a growing backlog, and false for a steady one', (t) => {
  t.deepEqual(
    [historyOf(), historyOf((id) => 20 * id)].map((history) => isGrowing(history, 1)),
    [false, true],
  )
})

test('measureRate() counts finished items, not started ones', (t) => {
  const halved = historyOf((id) => 100 * id)
  t.is(measureRate(halved, 1, { fromMs: 1000, untilMs: 3000 }), 5)
})
