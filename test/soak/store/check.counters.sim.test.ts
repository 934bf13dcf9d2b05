/** The checker of counters on small histories that are written by hand: what it must find and allow. */

import test from 'ava'
import { check } from './check.ts'

const key = 'count/1'
const UNKNOWN = { code: 'STORE_UNAVAILABLE', outcome: 'unknown', message: 'no answer' }
const NOT_SENT = { ...UNKNOWN, outcome: 'not-sent' }
let count = 0

function operation([startMs, atMs], request, end, id = `${++count}`) {
  return [
    { type: 'begin', id, atMs: startMs, party: 'a', request },
    { type: 'end', id, atMs, ...('code' in end ? { failure: end } : { result: end }) },
  ]
}

const call = (action, span, end, rest = {}) => operation(span, { kind: 'counter', action, key, ...rest }, end)
/** `end` is the value that it got, or its failure. */
const add = (span, by, end, rest = {}) =>
  call('increment', span, typeof end === 'number' ? { count: end } : end, { by, ...rest })
const touch = (span, ttl, end) => call('touch', span, end.code ? end : { existed: end }, { ttl })
const get = (span, count?, expiresIn?) => call('get', span, { count, expiresIn })
const put = (span, by) => call('put', span, {}, { by })
const remove = (span, end = {}) => call('delete', span, end)
const final = (...entries) =>
  operation([998, 999], { kind: 'list', prefix: '', isFinal: true }, { revision: 99, entries })
const lock = (id, span, token) => operation(span, { kind: 'lock', name: 'l' }, { token }, id)

/** It sees these values in the revisions from 1 on. */
function watch(...counts) {
  const item = { type: 'item', id: 'watch', atMs: 90, reset: false, changes: [] }
  return [
    { type: 'begin', id: 'watch', atMs: 0, party: 'a', request: { kind: 'watch', prefix: '' } },
    { ...item, atMs: 0, revision: 0, reset: true },
    ...counts.map((count, index) => ({ ...item, revision: index + 1, counters: [{ key, count }] })),
  ]
}

const ONE = add([1, 2], 1, 1)
/** The key expires between 201 and 202. */
const MORTAL = add([1, 2], 1, 1, { ttl: 200 })
const OUTAGE = Array.from({ length: 25 }, (_, index) => [
  ...add([3, 4], 3 ** (index + 1), UNKNOWN, { ttl: 50 + index }),
  ...(index < 10 ? touch([3, 4], 100 + index, UNKNOWN) : []),
]).flat()
const ALL = (3 ** 26 - 1) / 2

const ALLOWED = {
  'a watch that begins while an overdue key has an increment in flight': [
    add([1, 2], 1, 1, { ttl: 5 }),
    add([3, 20], 3, 4),
    watch(1, 4),
    watch(undefined, 4).map((entry) => ({ ...entry, id: 'late' })),
  ],
  'concurrent increments that are applied in any order': [
    add([1, 4], 1, 13),
    add([1, 5], 3, 3),
    add([2, 3], 9, 12),
    watch(13),
  ],
  'an increment with unknown outcome that is never applied': [ONE, add([3, 4], 3, UNKNOWN), get([5, 6], 1)],
  'an increment with unknown outcome that is applied after later ones': [
    add([0, 0], 3, UNKNOWN),
    ONE,
    get([5, 6], 4),
  ],
  'a key that only an increment with unknown outcome can have created': [
    add([1, 2], 1, UNKNOWN),
    touch([3, 4], 50, true),
  ],
  'an increment of a value that was put': [ONE, put([3, 4], 3), add([5, 6], 9, 12)],
  'an increment that recreates a deleted key': [ONE, remove([3, 6]), add([4, 5], 3, 3)],
  'an increment that restarts an expired counter with a new TTL': [
    MORTAL,
    add([300, 301], 3, 3, { ttl: 500 }),
    get([400, 401], 3, 400),
  ],
  'an increment that leaves an existing TTL unchanged': [
    MORTAL,
    add([99, 100], 3, 4, { ttl: 900 }),
    get([101, 102], 4, 100),
  ],
  'a touch that extends a TTL': [MORTAL, touch([100, 101], 500, true), get([400, 401], 1, 200)],
  'a touch that makes a permanent key expire': [ONE, touch([3, 4], 50, true), get([100, 101]), final()],
  'a touch that returns false for an expired key': [MORTAL, touch([300, 301], 500, false), get([302, 303])],
  'a touch whose TTL is removed by a concurrent put': [
    ONE,
    touch([3, 6], 50, true),
    put([4, 5], 3),
    get([99, 100], 3),
  ],
  'a touch with unknown outcome that is applied late': [
    ONE,
    touch([3, 4], 50, UNKNOWN),
    get([99, 100], 1),
    get([200, 201]),
  ],
  'many operations with unknown outcome that are all applied': [
    ONE,
    OUTAGE,
    get([5, 6], ALL, 105),
    get([900, 901]),
  ],
}

const FOUND = {
  order: {
    'two increments that began from one value': [ONE, add([3, 6], 3, 4), add([4, 5], 9, 10)],
    'two concurrent increments that both return the final sum': [add([1, 4], 1, 4), add([2, 3], 3, 4)],
    'an increment that is ordered before an earlier one': [add([1, 2], 1, 4), add([3, 4], 3, 3)],
    'a read that lacks a confirmed increment': [ONE, add([3, 4], 3, 4), get([5, 6], 1)],
    'an increment that is lost at the end': [ONE, add([3, 4], 3, 4), final({ key, count: 1, revision: 1 })],
    'a counter that is absent at the end': [ONE, final()],
    'an increment that ignores a put': [ONE, put([3, 4], 3), add([5, 6], 9, 10)],
    'an increment that ignores a deletion': [ONE, remove([3, 4]), add([5, 6], 3, 4)],
    'an increment with unknown outcome that reappears after a deletion': [
      add([1, 2], 1, UNKNOWN),
      get([3, 4], 1),
      remove([5, 6]),
      get([7, 8], 1),
    ],
    'a touch that brings back a deleted key': [
      ONE,
      touch([3, 6], 90, true),
      remove([4, 5]),
      get([7, 8], 1, 88),
    ],
    'a touch with unknown outcome that brings back a deleted key': [
      ONE,
      touch([3, 4], 90, UNKNOWN),
      remove([5, 6]),
      get([7, 8], 1, 88),
    ],
    'a touch that undoes an increment': [ONE, touch([3, 6], 90, true), add([4, 5], 3, 4), get([7, 8], 1, 88)],
    'a touch that returns false for a key that exists': [ONE, touch([3, 4], 50, false)],
    'a touch that returns true for a key that was never created': [touch([3, 4], 50, true)],
    'a lost increment among many operations with unknown outcome': [
      ONE,
      OUTAGE,
      get([5, 6], 4),
      get([7, 8], 1),
    ],
  },
  lifetime: {
    'an increment that renews an existing TTL': [
      MORTAL,
      add([99, 100], 3, 4, { ttl: 200 }),
      get([101, 102], 4, 199),
    ],
    'an increment that makes a key permanent': [MORTAL, add([3, 4], 3, 4), get([5, 6], 4)],
    'an increment that gives a permanent key a TTL': [ONE, add([3, 4], 3, 4, { ttl: 9 }), get([5, 6], 4, 8)],
    'a new counter that gets the TTL of its second increment': [
      MORTAL,
      add([1, 2], 3, 4, { ttl: 900 }),
      get([101, 102], 4, 800),
    ],
    'an increment of an expired value': [MORTAL, add([300, 301], 3, 4)],
    'a counter that restarts before its TTL has expired': [MORTAL, add([100, 101], 3, 3)],
    'a touch that brings back an expired key': [MORTAL, touch([300, 301], 500, true)],
    'a successful touch that does not extend the TTL': [
      MORTAL,
      touch([100, 101], 500, true),
      get([300, 301]),
    ],
    'a touch that leaves a key permanent': [ONE, touch([3, 4], 500, true), get([5, 6], 1)],
    'a touch that is applied although it failed as "not-sent"': [
      MORTAL,
      touch([100, 101], 500, NOT_SENT),
      get([300, 301], 1, 300),
    ],
  },
  twice: {
    'an increment with unknown outcome that is added twice': [add([1, 2], 1, UNKNOWN), watch(2)],
    'an increment with unknown outcome that a watch sees twice': [
      add([1, 2], 1, UNKNOWN),
      watch(1, undefined, 1),
    ],
  },
  denied: {
    'an increment that is applied although it failed as "not-sent"': [add([1, 2], 1, NOT_SENT), watch(1)],
  },
  invented: { 'a value that is no sum of increments': [ONE, watch(1, 4)] },
  fence: {
    'an increment under a lock that has a later holder': [
      lock('old', [1, 2], 10),
      lock('new', [3, 6], 20),
      operation([7, 8], { kind: 'list', prefix: 'other/' }, { revision: 0, entries: [] }),
      add([4, 9], 1, 1, { lock: 'old' }),
      watch(1),
    ],
  },
}

for (const [title, parts] of Object.entries(ALLOWED))
  test(`the counter history checker accepts ${title}`, (t) => t.deepEqual(check(parts.flat()), []))

for (const [kind, cases] of Object.entries(FOUND))
  for (const [title, parts] of Object.entries(cases))
    test(`the counter history checker reports ${title}`, (t) => {
      t.deepEqual([...new Set(check(parts.flat()).map((finding) => finding.kind))], [kind])
    })
