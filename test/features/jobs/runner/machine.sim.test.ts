/** The queue of one verb as a pure state machine, on a store that is a Map. */

import test from 'ava'
import { seededRandom } from '../../../../src/base/random.ts'
import { Counts, NotifyRecord, pack, prefixOf, waitingWrites } from '../../../../src/features/jobs/records.ts'
import { JobQueue } from '../../../../src/features/jobs/runner/machine/queue.ts'

const FAILED = { state: 'failed', error: 'no', isFinal: true }
const DONE = { state: 'done', isDropped: false }
const member = (name, slots, more) => ({ name, incarnation: 1, slots: new Map([['v', slots]]), ...more })

function machine(members = [member('w', 100)], values = new Map()) {
  const view = { now: 0, wallNow: 1000, members }
  const seen = { calls: [], asks: [], warnings: [], reads: [], deleted: [], commits: 0 }
  const queue = new JobQueue('v', {
    random: seededRandom(1),
    freeSlots: () => Number.POSITIVE_INFINITY,
    call: (run) => seen.calls.push(run),
    ask: (name, runs) => seen.asks.push({ name, runs }),
    warn: (_, text) => seen.warnings.push(text),
    hangUp() {},
    tell() {},
    failed() {},
  })
  const keysIn = (kind) => [...values.keys()].filter((key) => key.startsWith(prefixOf(kind, 'v')))
  const entryAt = (key) => (values.has(key) ? { key, value: values.get(key), revision: 1 } : undefined)
  const read = (one) => {
    if ('key' in one) return one.take(entryAt(one.key)).forEach(read)
    const keys = [...values.keys()]
      .filter((key) => key.startsWith(one.prefix) && key > (one.after ?? ''))
      .sort()
    seen.reads.push({ ...one, count: Math.min(keys.length, one.limit) })
    one.take({ entries: keys.slice(0, one.limit).map(entryAt), more: keys.length > one.limit }).forEach(read)
  }
  /** Runs rounds until the queue would sleep. The chains commit in reverse order. */
  const settle = (afterCommit = () => {}) => {
    while (queue.idleMs(view) <= 0) {
      queue.reads(view).forEach(read)
      for (const transaction of queue.plan(view).reverse().flat()) {
        const { puts, deletions } = transaction.writes
        const deleted = [...deletions].filter((key) => !puts.has(key))
        if (puts.size + deleted.length > 100) throw new Error('A transaction has over 100 keys')
        for (const key of deleted) values.delete(key)
        seen.deleted.push(...deleted)
        for (const [key, value] of puts) values.set(key, value)
        queue.committed(view.now, transaction)
        seen.commits += 1
        afterCommit()
      }
    }
  }
  const add = (count, options) => {
    for (let id = 0; id < count; id++) {
      const job = {
        id: `${id}`,
        body: pack(id),
        addedAt: id,
        attempt: 0,
        attempts: 3,
        backoff: 10,
        ...options,
      }
      for (const write of waitingWrites('v', { deadline: 60_000, keep: 5000, ...job })) values.set(...write)
    }
  }
  const endCalls = (outcome) => seen.calls.splice(0).map((run) => queue.called(view.now, run, outcome)).length
  const pass = (ms) => Object.assign(view, { now: view.now + ms, wallNow: view.wallNow + ms }) && settle()
  return { queue, view, seen, values, keysIn, settle, add, endCalls, pass }
}

test('W3: JobQueue reads each job of a backlog once, with a bounded read-ahead, and then goes idle', (t) => {
  const { queue, view, seen, settle, add, endCalls, pass, keysIn } = machine()
  add(3000)
  settle()
  const readCount = () =>
    seen.reads.reduce((sum, { count, prefix }) => sum + (prefix.includes('/now/') ? count : 0), 0)
  let ended = 0
  for (; seen.calls.length > 0; settle()) {
    ended += endCalls(DONE)
    t.true(readCount() - ended <= 100 + 512)
  }
  t.deepEqual([ended, readCount(), queue.idleMs(view)], [3000, 3000, 5000])
  t.true(seen.commits < 3000 / 15)
  pass(5000)
  t.deepEqual([keysIn('id'), keysIn('ends'), queue.idleMs(view)], [[], [], Number.POSITIVE_INFINITY])
})

test('W3: JobQueue reads each key range from a cursor, so it never scans over keys that it has deleted', (t) => {
  const { queue, view, seen, settle, add, endCalls, pass, keysIn } = machine()
  const passed = []
  for (let round = 0; round < 5; round++) {
    const old = seen.deleted.slice()
    add(1, { id: `job${round}`, addedAt: view.wallNow })
    queue.onNotification({ key: prefixOf('bell', 'v'), value: NotifyRecord.encode({ keys: keysIn('now') }) })
    settle()
    t.is(endCalls({ ...FAILED, isFinal: false }), 1)
    pass(0)
    pass(100)
    t.is(endCalls(DONE), 1)
    pass(0)
    pass(5000)
    for (const { prefix, after = '' } of seen.reads.splice(0))
      passed.push(...old.filter((key) => key.startsWith(prefix) && key > after))
  }
  t.deepEqual([passed, keysIn('id')], [[], []])
})

test('W7: JobQueue counts failed jobs exactly, warns near the limit, and marks the verb full at 100000', (t) => {
  const before = 99_900
  const values = new Map([[prefixOf('count', 'v'), Counts.encode({ done: 0, failed: before })]])
  const { queue, seen, settle, add, endCalls, keysIn } = machine([member('w', 300)], values)
  const check = () => {
    const { failed } = values.get(prefixOf('count', 'v'))
    t.deepEqual(
      [failed - before, keysIn('full').length],
      [keysIn('failed').length, Number(failed >= 100_000)],
    )
  }
  add(300)
  settle(check)
  t.regex(seen.warnings[0], /^99900 jobs of "v" have failed, and at 100000 /)
  endCalls(FAILED)
  settle(check)
  t.is(keysIn('full').length, 1)
  const replies = []
  const commits = seen.commits
  for (const name of ['retry', 'cancel'])
    for (let id = 0; id < 300; id++)
      queue.command({ name, id: `${id}`, reply: (result) => replies.push(result) })
  settle(check)
  t.deepEqual([replies, keysIn('full'), keysIn('id')], [Array(600).fill(true), [], []])
  t.true(seen.commits - commits < 60, 'commands share transactions')
})

test("W2: JobQueue applies a job's outcome before a cancel of the same round, and truncates a long error", (t) => {
  const { queue, seen, settle, add, values, keysIn } = machine()
  add(2)
  settle()
  const replies = {}
  queue.called(0, seen.calls[0], DONE)
  queue.called(0, seen.calls[1], { ...FAILED, error: '😀'.repeat(5000) })
  queue.command({ name: 'cancel', id: '0', reply: (result) => Object.assign(replies, { result }) })
  settle()
  t.deepEqual([replies.result, values.get(keysIn('id')[0]).state], [false, 'done'])
  t.is(values.get(keysIn('failed')[0]).error, '😀'.repeat(1024))
})

test('W5: an orphaned job waits until its deadline for an unresponsive worker, but not for other members', (t) => {
  const former = machine()
  former.add(1)
  former.settle()
  const failureWith = (silent) => {
    const { queue, view, seen, values, keysIn, pass } = machine(
      [member('w', 0), silent],
      new Map(former.values),
    )
    for (pass(0); keysIn('running').length > 0; pass(250))
      for (const { name, runs } of seen.asks.splice(0))
        queue.runs.answered(view.now, { name }, name === 'w' ? [[runs[0], { state: 'absent' }]] : [])
    return [Math.round(view.now / 1000), values.get(keysIn('later')[0]).error]
  }
  t.deepEqual(failureWith(member('x', 0)), [70, 'Its deadline passed'])
  t.deepEqual(failureWith(member('x', 0, { slots: new Map(), isClosing: true })), [70, 'Its deadline passed'])
  t.deepEqual(failureWith(member('x', 0, { slots: new Map() })), [
    10,
    'Its runner stopped before the call, or its worker was lost; the handler may or may not have run',
  ])
})

test('W5: an attempt is refunded only if the worker incarnation that got the call reports the job absent', (t) => {
  const attemptAfter = (incarnation, report) => {
    const { queue, view, seen, values, keysIn, settle, add } = machine()
    add(1)
    settle()
    const [run] = seen.calls
    run.worker = { name: 'w', incarnation: 1 }
    queue.called(0, run, 60_000)
    view.members = [member('w', 0)]
    settle()
    queue.runs.answered(0, { name: 'w', incarnation }, [[run, report]])
    settle()
    return values.get([...keysIn('now'), ...keysIn('later')][0]).attempt
  }
  const absent = { state: 'absent' }
  t.deepEqual([attemptAfter(1, absent), attemptAfter(2, absent)], [0, 1])
})
