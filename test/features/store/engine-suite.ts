/**
 * The tests that each engine of the store must pass. `fresh(t)` gives a function that connects one more
 * engine to the same new, empty store.
 */

import test from 'ava'

const MS = 30_000
const bytes = (text) => Buffer.from(text)
const put = (key, text) => ({ key, value: bytes(text) })
const write = (engine, ...writes) => engine.commit({ conditions: [], writes }, MS)
const keysOf = (page) => page.entries.map(({ key }) => key)
const plain = ({ revision, writes }) => [
  revision,
  Object.fromEntries(writes.map(({ key, value }) => [key, value && Buffer.from(value).toString()])),
]

/** The revisions after `after`, up to `last`. */
export async function followed(engine, after, last) {
  const seen = []
  const stop = new AbortController()
  for await (const revisions of engine.follow(after, stop.signal)) {
    if (revisions === 'gone') return revisions
    seen.push(...revisions.map(plain))
    if (seen.at(-1)[0] >= (await last)) stop.abort()
  }
  return seen
}

export function engineSuite(kind, fresh) {
  const check = (title, body) =>
    test.serial(`the store engine ${kind} ${title}`, async (t) => {
      const connect = await fresh(t)
      const engines = [connect(), connect()]
      t.teardown(() => Promise.all(engines.map((engine) => engine.close())))
      await body(t, ...engines)
    })
  checkReads(check)
  checkCommits(check)
  checkSeries(check)
}

function checkReads(check) {
  check('makes a confirmed write visible to another connection immediately', async (t, one, other) => {
    t.deepEqual(await other.read({ from: 'a', limit: 1 }, MS), { entries: [], revision: 0, more: false })
    for (let round = 0; round < 20; round++) {
      const { revision } = await write(one, put('a', `${round}`), put('ab', 'other'))
      const page = await other.read({ from: 'a', limit: 1 }, MS)
      t.like(page, { revision, more: false, entries: [{ key: 'a', revision }] })
      t.is(Buffer.from(page.entries[0].value).toString(), `${round}`)
    }
  })

  check('reads many keys in one request, including values of the maximum size', async (t, one, other) => {
    const keys = Array.from({ length: 100 }, (_, index) => `many/${(index * 7) % 100}`)
    const stored = []
    for (const [index, key] of keys.entries()) {
      if (index % 10 === 0) continue
      const value = Buffer.alloc(index % 2 === 0 ? 1 : 256 * 1024, index)
      stored.push([key, (await write(one, { key, value })).revision, value.length, index])
    }
    const found = []
    for (let rest = keys; rest.length > 0; ) {
      const { entries, revision, more } = await other.read({ from: '', keys: rest, limit: 100 }, MS)
      t.is(revision, stored.at(-1)[1])
      found.push(...entries.map(({ key, revision, value }) => [key, revision, value.length, value.at(-1)]))
      rest = more ? rest.slice(rest.indexOf(entries.at(-1).key) + 1) : []
    }
    t.deepEqual(found, stored)
  })

  check('returns keys in byte order, and only those with the prefix', async (t, engine) => {
    const keys = ['k', 'k\0', 'k/', 'kz', 'kä', 'k\uffff', 'k😀', `k😀${'x'.repeat(1095)}`]
    await write(engine, ...['j', 'l', ...keys].reverse().map((key) => put(key, 'v')))
    const read = (from, prefix, limit) => engine.read({ from, prefix, limit }, MS)
    t.deepEqual(keysOf(await read('k', 'k', 100)), keys)
    t.deepEqual(keysOf(await read('k\uffff', 'k\uffff', 100)), ['k\uffff'])
    const page = await read('k\0', 'k', 2)
    t.deepEqual([keysOf(page), page.more], [['k\0', 'k/'], true])
    t.false((await read('k', 'k', keys.length)).more)
    t.deepEqual(keysOf(await read('l', 'k', 100)), [])
  })
}

function checkCommits(check) {
  check('commits only when all conditions hold', async (t, engine) => {
    const { revision } = await write(engine, put('a', '1'))
    const commit = (a, b, writes) => {
      const conditions = Object.entries({ a, b }).map(([key, wanted]) => ({ key, revision: wanted }))
      return engine.commit({ conditions, writes }, MS)
    }
    t.deepEqual(await commit(0, 0, [put('b', '1')]), { ok: false, revision })
    t.deepEqual(await commit(revision, revision, [put('b', '1')]), { ok: false, revision })
    t.deepEqual(await commit(revision, 0, []), { ok: true, revision })
    const done = await commit(revision, 0, [put('b', '1'), { key: 'a' }])
    t.true(done.ok && done.revision > revision)
    t.deepEqual(keysOf(await engine.read({ from: 'a', prefix: '', limit: 9 }, MS)), ['b'])
  })

  check('commits exactly one of 40 conflicting transactions', async (t, ...engines) => {
    const transaction = { conditions: [{ key: 'a', revision: 0 }], writes: [put('a', 'mine')] }
    const tries = Array.from({ length: 40 }, (_, index) => engines[index % 2].commit(transaction, MS))
    t.is((await Promise.all(tries)).filter(({ ok }) => ok).length, 1)
  })

  check('yields past and new revisions from follow(), complete and in order', async (t, one, other) => {
    const { revision: start } = await write(one, put('old', '0'))
    const first = await write(one, put('a', '1'), put('b', '2'))
    const later = (async () => [
      await write(one, { key: 'a' }, { key: 'absent' }),
      await write(one, { key: 'absent' }),
    ])()
    const last = later.then((commits) => commits[1].revision)
    t.deepEqual(await followed(other, start, last), [
      [first.revision, { a: '1', b: '2' }],
      [(await later)[0].revision, { a: undefined }],
      [await last, {}],
    ])
  })

  check('accepts a transaction of the maximum size, and limits read pages by bytes', async (t, engine) => {
    const many = Array.from({ length: 110 }, (_, index) => `m${index}`.padEnd(1100, '.'))
    const conditions = many.map((key) => ({ key, revision: 0 }))
    const writes = many.map((key) => ({ key, value: Buffer.alloc(9600, 1) }))
    t.true((await engine.commit({ conditions, writes }, MS)).ok)
    for (let index = 10; index < 50; index++)
      await write(engine, { key: `v${index}`, value: Buffer.alloc(256 * 1024 + 8, index) })
    const page = await engine.read({ from: 'v', prefix: 'v', limit: 1000 }, MS)
    t.true(page.more && page.entries.length >= 1 && page.entries.length <= 20)
    t.true(Buffer.alloc(256 * 1024 + 8, 10).equals(page.entries[0].value))
  })
}

function checkSeries(check) {
  check(
    'gives each put of an isSeries commit its own revision, if it supports series',
    async (t, one, other) => {
      if (!one.takesSeries) return t.not(one.refusesRestores, true, 'the embedded engine takes series')
      const { revision: start } = await write(one, put('a', '1'))
      const own = followed(one, start, start + 3)
      const writes = [put('a', '2'), put('b', '3'), put('a', '4')]
      t.deepEqual(await one.commit({ conditions: [], writes, isSeries: true }, MS), {
        ok: true,
        revision: start + 3,
      })
      const expected = [{ a: '2' }, { b: '3' }, { a: '4' }].map((each, index) => [start + 1 + index, each])
      t.deepEqual([await own, await followed(other, start, start + 3)], [expected, expected])
      t.like((await other.read({ from: 'b', limit: 1 }, MS)).entries, [{ revision: start + 2 }])
    },
  )
}
