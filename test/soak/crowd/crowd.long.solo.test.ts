/**
 * The crowd at a small size, and the faults that its checker must find. The crowd needs an idle machine: no
 * call may reach its default deadline, and no publication the end of the default drain.
 */

import test from 'ava'
import { runToEnd } from '../../support/child.ts'
import { skip } from '../../support/skip.ts'
import { type Entry, faultsOf } from './check.ts'

const run = (args: string, prefix: string[] = []) =>
  runToEnd(process.execPath, ['dist/test/soak/main.js', ...args.split(' ')], { cwd: '.', prefix })

test('the soak run "crowd" at size 21 delivers every message, and passes a rolling restart', async (t) => {
  const { code, out, err } = await run('crowd --size 21')
  t.is(code, 0, out + err)
  t.regex(out, /gaps: 0\n +0 calls\n +210 deliveries\n +10 publications\n/)
  t.regex(out, /gaps: \d+ \(interrupted: \d+\)\n +[1-9]\d* calls\n/)
})

test('the soak run "crowd" exits with 1 and names the needed limit if ulimit -n is too low', async (t) => {
  if (process.platform === 'win32') return skip(t, 'Windows has no ulimit')
  const { code, out } = await run('crowd/subscribers --size 100', ['sh', '-c', 'ulimit -n 250 && "$@"', 'sh'])
  t.is(code, 1)
  t.regex(out, /ulimit -n is 250, but a member needs 300/)
})

test('faultsOf() reports missing, duplicate and reordered messages, but accepts a loss with a gap', (t) => {
  const moved: Entry = { reason: 'interrupted' }
  const oneLost: Entry = { reason: 'slow', first: 7, last: 7 }
  const cases: [entries: (number | Entry)[], faults: string[]][] = [
    [[1, 2, 3, 4], []],
    [[1, moved, 4], []],
    [[moved, 4], []],
    [[1, oneLost, 3, 4], []],
    [[1, { number: 3, from: 'bravo' }, 2, 4], []],
    [[1, 3, 4], ['missing without a gap']],
    [[2, 3, 4], ['missing without a gap']],
    [[1, moved, 2, 4], ['missing without a gap']],
    [[1, 3, moved, 4], ['missing without a gap']],
    [[1, oneLost, 4], ['missing without a gap']],
    [[1, 2, 2, 3, 4], ['twice']],
    [[1, 2, moved, { number: 2, from: 'bravo' }, 3, 4], ['twice']],
    [[1, 3, 2, 4], ['out of order']],
    [[1, 2, 3, 4, 5], ['never published']],
    [[1, 2, moved], ['the last message is missing']],
    [[], ['the last message is missing']],
  ]
  for (const [short, faults] of cases) {
    const entries = short.map((each) => (typeof each === 'number' ? { number: each, from: 'alpha' } : each))
    t.deepEqual(faultsOf(entries, 4), faults, JSON.stringify(short))
  }
})
