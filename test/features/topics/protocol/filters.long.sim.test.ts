/** Topics and filters: the rules of their form, and the tree beside a naive twin. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import test from 'ava'
import fc from 'fast-check'
import {
  FilterIndex,
  foreignWildcardIn,
  matching,
  validateFilter,
  validateTopic,
} from '../../../../src/features/topics/protocol/filters.ts'
import { TopicMap } from '../../../../src/features/topics/protocol/topic-map.ts'
import { matcher } from '../../../../src/features/topics/retained/table.ts'
import { simulate } from '../../../../src/sim/index.ts'

test('validateTopic() rejects empty, overlong, reserved and non-string topics, and wildcards', (t) => {
  for (const topic of ['a', 'site/kitchen/temperature', 'ä/€ 1', 'a$/b'])
    t.is(validateTopic(topic), undefined, topic)
  for (const [topic, fault] of [
    ['', /it is empty/],
    ['a/+', /only for filters/],
    ['$node/x', /reserved/],
    ['x'.repeat(65_536), /1024 characters/],
    [7, /it is number, not a string/],
  ] as const)
    t.regex(validateTopic(topic) ?? '', fault)
})

test('validateFilter() allows wildcards only as whole levels, and # only as the last level', (t) => {
  for (const filter of ['a', '#', '+', 'a/+/b', 'a/#', '+/+/#'])
    t.is(validateFilter(filter), undefined, filter)
  for (const [filter, fault] of [
    ['a/#/b', /last level/],
    ['a/b+', /whole levels, unlike in "b\+"/],
    ['a#', /whole levels/],
    ['$x/#', /reserved/],
  ] as const)
    t.regex(validateFilter(filter) ?? '', fault)
})

test('foreignWildcardIn() detects the wildcards *, ** and > of other systems only as whole levels', (t) => {
  for (const filter of ['*', '>', 'site.*', 'site.*.door', 'site.>', 'site.**', 'site/*', '*/door'])
    t.regex(foreignWildcardIn(filter) ?? '', /as text, not as a wildcard/, filter)
  for (const filter of ['site/+', '#', 'a*b', 'rating/5*', 'a->b', 'a/>/b', 'site.door'])
    t.is(foreignWildcardIn(filter), undefined, filter)
})

/** The same in a few lines, as slow as it likes. */
function matches(filter: string, topic: string): boolean {
  const wanted = filter.split('/')
  const levels = topic.split('/')
  for (const [index, level] of wanted.entries()) {
    if (level === '#') return true
    if (index >= levels.length || (level !== '+' && level !== levels[index])) return false
  }
  return wanted.length === levels.length
}

const levels = (...names: string[]) => fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 4 })
const topics = levels('a', 'b', 'c').map((each) => each.join('/'))
const filters = fc
  .tuple(levels('a', 'b', 'c', '+'), fc.boolean())
  .map(([each, isOpen]) => (isOpen ? [...each.slice(1), '#'] : each).join('/'))

test('FilterIndex.match() agrees with a naive matcher under random adds and deletes', (t) => {
  const steps = fc.array(
    fc.record({
      filter: filters,
      owner: fc.constantFrom('x', 'y', 'z'),
      isAdded: fc.boolean(),
      topic: topics,
    }),
    { maxLength: 30 },
  )
  const owners = new Map(['x', 'y', 'z'].map((name) => [name, { name }]))
  fc.assert(
    fc.property(steps, (all) => {
      const tree = new FilterIndex<{ readonly name: string }>()
      const twin = new Set<string>()
      for (const { filter, owner, isAdded, topic } of all) {
        if (isAdded) tree.add(filter, owners.get(owner)!)
        else tree.delete(filter, owners.get(owner)!)
        if (isAdded) twin.add(`${owner} ${filter}`)
        else twin.delete(`${owner} ${filter}`)
        const found = tree.match(topic).map(({ name }) => name)
        const wanted = [...twin].map((one) => one.split(' ') as [string, string])
        const expected = new Set(wanted.filter(([, each]) => matches(each, topic)).map(([name]) => name))
        t.deepEqual([...found].sort(), [...expected].sort())
      }
    }),
    { seed: 1, numRuns: 1000 },
  )
})

test('FilterIndex.match() agrees with a naive matcher while deep filters split and merge its branches', (t) => {
  // Each name is a change of one long path, so that the filters have much in common.
  const names = (...others: string[]) =>
    fc
      .tuple(
        fc.integer({ min: 1, max: 9 }),
        fc.array(fc.tuple(fc.nat(8), fc.constantFrom(...others)), { maxLength: 3 }),
      )
      .map(([depth, changes]) =>
        Array.from({ length: depth }, (_, at) => new Map(changes).get(at) ?? 'a').join('/'),
      )
  const deep = fc
    .tuple(names('', 'aa', 'b', '+'), fc.constantFrom('', '', '/#'))
    .map((parts) => parts.join(''))
  const pools = fc.uniqueArray(deep, { minLength: 1, maxLength: 12, size: 'max' })
  const steps = fc.array(fc.tuple(fc.nat(), fc.boolean()), { maxLength: 40, size: 'max' })
  const asked = fc.array(names('', 'aa', 'b'), { minLength: 8, maxLength: 8 })
  let hits = 0
  fc.assert(
    fc.property(pools, steps, asked, (pool, all, topics) => {
      const owners = [{ name: 'x' }, { name: 'y' }]
      const tree = new FilterIndex<{ readonly name: string }>()
      const twin = owners.map(() => new Set<string>())
      for (const [pick, isAdded] of all) {
        const [filter, who] = [pool[(pick >> 1) % pool.length], pick % 2]
        tree[isAdded ? 'add' : 'delete'](filter, owners[who])
        twin[who][isAdded ? 'add' : 'delete'](filter)
        for (const topic of [...topics, ...pool.map((each) => each.replace(/[+#]/g, 'b'))]) {
          const expected = owners.filter((_, index) => [...twin[index]].some((each) => matches(each, topic)))
          const found = tree.match(topic)
          hits += found.length
          if (found.length !== expected.length || expected.some((owner) => !found.includes(owner)))
            return false
        }
      }
      return true
    }),
    { seed: 2, numRuns: 500 },
  )
  t.true(hits > 10_000)
})

test.serial(
  'FilterIndex stores a 500-level filter in under 4 kB, even after branches at each level were deleted',
  (t) => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc')
    const heapBytes = () => {
      collect()
      return process.memoryUsage().heapUsed
    }
    const [count, owner] = [1000, { name: 'x' }]
    const tree = new FilterIndex<typeof owner>()
    const before = heapBytes()
    for (let index = 0; index < count; index += 1) {
      tree.add(`d${index}${'/a'.repeat(500)}`, owner)
      for (let depth = 0; index < 100 && depth < 500; depth += 1) {
        const fork = `d${index}${'/a'.repeat(depth)}/b`
        tree.add(fork, owner)
        tree.delete(fork, owner)
      }
    }
    t.true((heapBytes() - before) / count < 4000)
    t.deepEqual(tree.match(`d7${'/a'.repeat(500)}`), [owner])
  },
)

test('with 10,000 filters, FilterIndex.match() returns one shared array for topics with the same subscribers', (t) => {
  const tree = new FilterIndex<{ readonly name: string }>()
  const owners = Array.from({ length: 10 }, (_, index) => ({ name: `node-${index}` }))
  for (let index = 0; index < 10_000; index += 1) tree.add(`site/${index}/+`, owners[index % 10]!)
  const everybody = { name: 'all' }
  tree.add('#', everybody)
  t.deepEqual(
    tree.match('site/7/temperature').map(({ name }) => name),
    ['all', 'node-7'],
  )
  t.deepEqual(tree.match('other'), [everybody])
  t.is(tree.match('other/1'), tree.match('other/2'))
})

test('a topic with a lone surrogate rejects with INVALID_ARGUMENT, and the next message still arrives', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const values: unknown[] = []
  void sim.node('bravo').subscribe('#', (value) => values.push(value))
  await sim.run(1000)
  const cut = 'room/\u{1f600}'.slice(0, -1)
  const refused = { code: 'INVALID_ARGUMENT', message: /half a character/ }
  const wrong = [sim.node('alpha').publish(cut, 1), sim.node('bravo').subscribe(cut)]
  const checks = wrong.map((each) => t.throwsAsync(each, refused))
  await sim.node('alpha').publish('room/a', 2)
  await sim.run(1000)
  await Promise.all(checks)
  t.deepEqual(values, [2])
})

test('matching() and matcher() find all topics of a filter, whichever topic was inserted first', (t) => {
  const topics = ['b/y', 'a/x', 'a/y', '/x', 'a/x/z']
  const wanted = { '+/x': ['/x', 'a/x'], 'a/+': ['a/x', 'a/y'], '+/x/#': ['/x', 'a/x', 'a/x/z'] }
  for (const first of topics) {
    const byTopic = new TopicMap<string>()
    for (const topic of [first, ...topics]) byTopic.set(topic, topic)
    for (const [filter, found] of Object.entries(wanted)) {
      t.deepEqual([...matching(byTopic, [filter])].sort(), found)
      t.deepEqual([...byTopic.keys()].filter(matcher([filter])).sort(), found)
    }
  }
})

test('matching() on a TopicMap agrees with a naive matcher, in insertion order, as topics are added and deleted', (t) => {
  const path = (...levels: string[]) =>
    fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 3 }).map((each) => each.join('/'))
  const filter = fc.tuple(path('a', 'b', '', '+'), fc.constantFrom('', '/#')).map((parts) => parts.join(''))
  const step = fc.tuple(fc.nat(2), path('a', 'b', ''), filter, filter)
  const steps = fc.array(step, { minLength: 40, maxLength: 80 })
  const property = fc.property(steps, fc.constantFrom('', 'x/'.repeat(11)), (all, start) => {
    const byTopic = new TopicMap<string>()
    for (const [action, topic, one, other] of all) {
      if (action === 0) byTopic.delete(start + topic)
      else byTopic.set(start + topic, start + topic)
      const filters = [start + one, start + other]
      const twin = (some: string[]) => [...byTopic.keys()].filter((key) => some.some((f) => matches(f, key)))
      t.deepEqual([...matching(byTopic, [start + one])], twin([start + one]))
      t.deepEqual([...matching(byTopic, filters)].sort(), twin(filters).sort())
    }
  })
  fc.assert(property, { seed: 1, numRuns: 40 })
})

test('matching() does not scan the whole TopicMap for each of many wildcard filters', (t) => {
  const byTopic = new TopicMap<number>()
  for (let index = 0; index < 500; index += 1) byTopic.set(`ha/s/${index}/config`, index)
  let scans = 0
  byTopic.keys = () => {
    scans += 1
    return Map.prototype.keys.call(byTopic)
  }
  for (let index = 0; index < 100; index += 1) {
    t.deepEqual([...matching(byTopic, [`ha/+/${index}/#`])], [index])
    t.is(matching(byTopic, [`+/+/BTtoMQTT/${index}`]).size, 0)
  }
  t.true(scans < 10, `${scans} scans`)
})
