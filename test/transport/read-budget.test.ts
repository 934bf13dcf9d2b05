/** The read budget of a socket, with given times. */

import test from 'ava'
import { ReadBudget } from '../../src/transport/read-budget.ts'

/** How many messages of 1 ms each reader may deliver after all have waited for `ms`. */
function afterWait(ms, budgets) {
  // All budgets of a process share the time of the last renewal.
  new ReadBudget().renew(0, 0)
  return budgets.map((budget) => {
    budget.renew(0, ms)
    let count = 0
    for (; !budget.isSpent; count++) budget.spend(1)
    return count
  })
}

test('the read budget follows the length of the last turn, within limits', (t) => {
  const budget = new ReadBudget()
  t.deepEqual(
    [1, 200, 60_000, 1].flatMap((ms) => afterWait(ms, [budget])),
    [8, 50, 100, 8],
  )
})

test('a long turn raises the read budget of only one socket', (t) => {
  t.deepEqual(afterWait(200, [new ReadBudget(), new ReadBudget(), new ReadBudget()]), [50, 8, 8])
})
