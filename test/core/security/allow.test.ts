/** Which verbs an invitation allows. */

import test from 'ava'
import { compileAllowList } from '../../../src/core/security/allow.ts'

test('J2: compileAllowList matches verbs by exact name or by a prefix wildcard', (t) => {
  const mayUse = compileAllowList(['message', 'jobs.*', 'greet'])
  for (const verb of ['message', 'zmqnet.message', 'jobs.resize', 'greet']) t.true(mayUse(verb), verb)
  for (const verb of ['status', 'zmqnet.status', 'jobs', 'greeting', '', '*']) t.false(mayUse(verb), verb)
})

test('J2: zmqnet.echo is allowed for every client, even with an empty allow list', (t) => {
  for (const allow of [[], ['publish']]) t.true(compileAllowList(allow)('zmqnet.echo'))
})

test('J2: zmqnet.subscribed is allowed only for a client with the publish permission', (t) => {
  t.true(compileAllowList(['publish'])('zmqnet.subscribed'))
  for (const allow of [[], ['subscribe', 'status']]) t.false(compileAllowList(allow)('zmqnet.subscribed'))
})

test('J2: members and clients with "*" may call every verb, and an empty allow list denies status', (t) => {
  for (const mayUse of [compileAllowList(), compileAllowList(['*'])])
    t.true(mayUse('jobs.resize') && mayUse('zmqnet.status'))
  t.false(compileAllowList([])('status'))
})

test('J2: a prefix wildcard matches internal verbs only if it starts with "zmqnet."', (t) => {
  for (const pattern of ['z*', 'zmq*', 'zmqnet*']) {
    const mayUse = compileAllowList([pattern])
    t.true(mayUse('zmqnetwork'), pattern)
    for (const verb of ['zmqnet.store.write', 'zmqnet.publish', 'zmqnet.status'])
      t.false(mayUse(verb), pattern)
  }
  t.true(compileAllowList(['zmqnet.*'])('zmqnet.publish'))
  t.deepEqual(['zmqnet.store.write', 'zmqnet.publish'].map(compileAllowList(['zmqnet.store.*'])), [
    true,
    false,
  ])
})
