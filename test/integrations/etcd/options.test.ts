/**
 * The options of `etcdStore()`. These tests connect to nothing.
 */

import test from 'ava'
import fc from 'fast-check'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'

const faultsOf = (t, options) => t.throws(() => etcdStore(options), { code: 'CONFIG' }).message

test('the location of an etcd store lists its normalized hosts and no credentials', (t) => {
  const user = { username: 'shop', password: 'sesame' }
  t.like(etcdStore({ hosts: 'one, http://two:2380/,[::1]:7,one:2379', ...user }), {
    kind: 'etcd',
    location: 'etcd://one:2379,two:2380,[::1]:7',
  })
  t.is(etcdStore({ hosts: ['https://one'], prefix: 'a/' }).location, 'etcd://one:2379 (TLS, prefix a/)')
})

test('etcdStore throws CONFIG without valid hosts, instead of using a default address', (t) => {
  for (const options of [undefined, 'one:2379', {}, { hosts: [] }, { hosts: '' }, { hosts: 2379 }])
    t.regex(faultsOf(t, options), /hosts.*: expected/)
})

test('etcdStore reports all invalid options in one CONFIG error that contains no secrets', (t) => {
  const message = faultsOf(t, {
    hosts: ['https://shop:sesame@one', 'two:70000', 'http://three', 'four/sesame'],
    tls: { ca: '/no/such/sesame', key: '-----BEGIN sesame', passphrase: 'sesame' },
    password: 'sesame',
    prefix: '',
    auth: 'sesame',
  })
  t.deepEqual(message.match(/(?<=^ {2})[^:]+/gm), [
    ...['hosts[0]', 'hosts[1]', 'hosts[3]', 'tls.ca', 'tls.key', 'tls'],
    ...['username', 'prefix', 'hosts'],
  ])
  t.notRegex(message, /sesame/)
})

test('etcdStore throws CONFIG for contradictory TLS options, instead of connecting without TLS', (t) => {
  t.regex(faultsOf(t, { hosts: 'https://one', tls: false }), /tls: false does not go/)
  t.regex(faultsOf(t, { hosts: 'https://one,http://two' }), /TLS for all hosts or for none/)
  t.regex(faultsOf(t, { hosts: 'one', tls: 'true' }), /tls: expected true/)
})

test('for arbitrary options, etcdStore returns a store or throws CONFIG', (t) => {
  const any = fc.oneof(fc.jsonValue({ maxDepth: 1 }), fc.webAuthority(), fc.constant(undefined))
  const tls = fc.oneof(any, fc.record({ ca: fc.uint8Array(), key: fc.oneof(fc.boolean(), fc.nat(9)) }))
  const check = (options) => {
    try {
      return etcdStore(options).kind === 'etcd'
    } catch (error) {
      return error.code === 'CONFIG'
    }
  }
  const options = fc.record({ hosts: any, tls, username: any, password: any, prefix: any })
  t.notThrows(() => fc.assert(fc.property(options, check), { seed: 1, numRuns: 200 }))
})
