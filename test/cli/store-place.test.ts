/** The text of `--store`. */

import test from 'ava'
import fc from 'fast-check'
import { readStoreLocation } from '../../src/cli/store/location.ts'

const RUNS = { seed: 34, numRuns: 300 }

test('--store parses folder paths, including Windows paths and paths with a colon', (t) => {
  for (const dir of [
    'data',
    '/var/lib/shop',
    './etcd:2379',
    'C:\\shop',
    'c:/shop',
    '/b/12:30',
    'my shop',
    'c:/a@2',
    'postgres/a',
  ])
    t.deepEqual(readStoreLocation(dir), { kind: 'folder', dir })
})

test('--store parses any list of etcd hosts, with or without ports and a prefix', (t) => {
  const host = fc.oneof(fc.domain(), fc.ipV4(), fc.constantFrom('[::1]', '[fe80::1:2]', 'etcd_1'))
  const port = fc.option(fc.integer({ min: 1, max: 65_535 }))
  const prefix = fc.option(fc.stringMatching(/^[\w.-]{1,8}(\/[\w.-]{1,8})?$/), { nil: undefined })
  const hosts = fc.array(fc.tuple(host, port), { minLength: 1, maxLength: 4 })
  const property = fc.property(hosts, prefix, fc.boolean(), fc.boolean(), (pairs, path, isTls, hasSlash) => {
    const list = pairs.map(([name, number]) => (number === null ? name : `${name}:${number}`))
    const text = `etcd${isTls ? 's' : ''}://${list}${path ? `/${path}` : ''}${hasSlash ? '/' : ''}`
    const expected = pairs.map(([name, number]) => `${name}:${number ?? 2379}`)
    t.deepEqual(readStoreLocation(text), { kind: 'etcd', hosts: expected, isTls, prefix: path && `${path}/` })
  })
  fc.assert(property, RUNS)
})

test('--store rejects a malformed address instead of treating it as a folder', (t) => {
  const wrong =
    'ectd://a:1 http://a:1 etcd:/a:1 etcd:a etcd//a 10.0.0.5:2379 a:1,b:2 [::1]:2379 etcd:// etcd://a:0 ' +
    'etcd://a:65536 etcd://a, etcd://a:1,etcd://b:1 etcd://a/p?tls=1 etcd://::1 ~/shop true false'
  for (const text of ['', ' ', ' etcd://a', ...wrong.split(' ')])
    t.throws(() => readStoreLocation(text), { instanceOf: RangeError }, text)
})

test('--store rejects a malformed connection string without showing its password', (t) => {
  const starts = ['postgress://', 'postgres:/', 'postgres//', 'postgres/', 'jdbc:postgresql://', '//', '']
  const urls = starts.map((start) => `${start}my_app:hunter2@db/shop`)
  for (const text of [
    ...urls,
    'host=db password=hunter2',
    'Host=db;Password=hunter2',
    'db/a?password=hunter2',
  ])
    t.notRegex(t.throws(() => readStoreLocation(text), { instanceOf: RangeError }, text).message, /hunter2/)
})

test('--store parses any string to a location or throws a RangeError that shows no password', (t) => {
  const part = fc.oneof(fc.string({ maxLength: 4 }), fc.constantFrom('etcd://', ':', '/', ',', '[', '2379'))
  const noise = fc.array(part, { maxLength: 5 }).map((parts) => parts.join(''))
  let accepted = 0
  const property = fc.property(noise, noise, (before, after) => {
    const secret = `etcd://root:${before}hunter2@${after}`
    t.notRegex(t.throws(() => readStoreLocation(secret), { instanceOf: RangeError }).message, /hunter2/)
    try {
      const place = readStoreLocation(before + after)
      t.true(place.kind === 'etcd' ? place.hosts.length > 0 : !place.dir.includes('://'))
      accepted += 1
    } catch (error) {
      t.true(error instanceof RangeError)
    }
  })
  fc.assert(property, RUNS)
  t.true(accepted > 0)
})
