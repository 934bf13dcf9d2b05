/**
 * Deadlines against a dumb twin that searches a list, and its edges by hand.
 */

import test from 'ava'
import fc from 'fast-check'
import { DeadlineQueue, type Timed } from '../../src/base/deadlines.ts'
import { seededRandom } from '../../src/base/random.ts'

class Item implements Timed {
  dueAt = 0
  dueIndex = -1
  readonly name: number

  constructor(name: number) {
    this.name = name
  }
}

/** The dumb twin: a list that is searched from end to end. */
class Twin {
  readonly #dueAt = new Map<number, number>()

  get size(): number {
    return this.#dueAt.size
  }

  get next(): number {
    return Math.min(Number.POSITIVE_INFINITY, ...this.#dueAt.values())
  }

  set(name: number, dueAt: number): void {
    this.#dueAt.set(name, dueAt)
  }

  remove(name: number): void {
    this.#dueAt.delete(name)
  }

  isDue(name: number, now: number): boolean {
    const dueAt = this.#dueAt.get(name)
    return dueAt !== undefined && dueAt <= now && dueAt === this.next
  }
}

const step = fc.oneof(
  fc.record({
    action: fc.constant('set' as const),
    name: fc.nat(15),
    at: fc.oneof(fc.nat(50), fc.constant(Infinity)),
  }),
  fc.record({ action: fc.constant('remove' as const), name: fc.nat(15), at: fc.constant(0) }),
  fc.record({ action: fc.constant('due' as const), name: fc.constant(0), at: fc.nat(50) }),
)

test('DeadlineQueue matches a simple reference model under random set, remove and due calls', (t) => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const queue = new DeadlineQueue<Item>()
      const twin = new Twin()
      const items = Array.from({ length: 16 }, (_, name) => new Item(name))
      for (const { action, name, at } of steps) {
        const item = items[name] as Item
        if (action === 'set') {
          queue.set(item, at)
          twin.set(name, at)
        } else if (action === 'remove') {
          queue.remove(item)
          twin.remove(name)
        } else {
          const nothingIsDue = twin.next > at
          const due = queue.due(at)
          t.is(due === undefined, nothingIsDue)
          if (due !== undefined) {
            t.true(twin.isDue(due.name, at))
            t.false(queue.has(due))
            twin.remove(due.name)
          }
        }
        t.is(queue.size, twin.size)
        t.is(queue.next, twin.next)
      }
    }),
    { seed: 10, numRuns: 500 },
  )
})

test('DeadlineQueue returns each due entry once, in deadline order', (t) => {
  const queue = new DeadlineQueue<Item>()
  for (const [name, dueAt] of [50, 10, 30, 20, 40].entries()) queue.set(new Item(name), dueAt)
  const order: number[] = []
  for (let item = queue.due(40); item !== undefined; item = queue.due(40)) order.push(item.dueAt)
  t.deepEqual(order, [10, 20, 30, 40])
  t.is(queue.next, 50)
  t.is(queue.size, 1)
})

test('DeadlineQueue.set moves an existing entry to a later or an earlier deadline', (t) => {
  const queue = new DeadlineQueue<Item>()
  const items = [new Item(0), new Item(1)] as const
  queue.set(items[0], 10)
  queue.set(items[1], 20)
  queue.set(items[0], 30)
  t.is(queue.next, 20)
  queue.set(items[0], 5)
  t.is(queue.next, 5)
  t.is(queue.size, 2)
})

test('DeadlineQueue returns entries with equal deadlines in insertion order', (t) => {
  const queue = new DeadlineQueue<Item>()
  for (let name = 0; name < 6; name += 1) queue.set(new Item(name), name % 2)
  const names: number[] = []
  queue.takeDue(9, ({ name }) => names.push(name))
  t.deepEqual(names, [0, 2, 4, 1, 3, 5])
})

test('an empty DeadlineQueue has no next deadline, and ignores the removal of an unknown entry', (t) => {
  const queue = new DeadlineQueue<Item>()
  queue.remove(new Item(0))
  t.is(queue.next, Number.POSITIVE_INFINITY)
  t.is(queue.due(Number.POSITIVE_INFINITY), undefined)
})

test('DeadlineQueue.set throws an assertion error if the deadline is NaN', (t) => {
  const queue = new DeadlineQueue<Item>()
  t.throws(() => queue.set(new Item(0), Number.NaN), { message: /a deadline is a number/ })
})

test('DeadlineQueue stays consistent through 20,000 mostly ascending inserts and random removals', (t) => {
  const deadlines = new DeadlineQueue<Item>()
  const random = seededRandom(3)
  const waiting: Item[] = []
  let now = 0
  for (let name = 0; name < 20_000; name += 1) {
    now += random.below(2)
    const item = new Item(name)
    // Now and then one that is due earlier than the one before, and one that waits much longer than all.
    const delayMs = random.below(50) === 0 ? random.below(90) : random.below(500) === 0 ? 5000 : 100
    deadlines.set(item, now + delayMs)
    waiting.push(item)
    // Mostly the oldest leaves, sometimes another one.
    while (waiting.length > 1500) {
      const index = random.below(20) === 0 ? random.below(waiting.length) : 0
      const [leaving] = waiting.splice(index, 1)
      deadlines.remove(leaving as Item)
      t.false(deadlines.has(leaving as Item))
    }
    if (name % 500 !== 0) continue
    t.is(deadlines.size, waiting.length)
    t.is(deadlines.next, Math.min(...waiting.map((each) => each.dueAt)))
  }
  const left = new Set(waiting)
  let before = 0
  deadlines.takeDue(Number.POSITIVE_INFINITY, (item) => {
    t.true(left.delete(item) && item.dueAt >= before)
    before = item.dueAt
  })
  t.is(left.size, 0)
  t.is(deadlines.size, 0)
})
