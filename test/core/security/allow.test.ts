/** Which verbs an invitation allows. */

import test from 'ava'
import { compileAllowList } from '../../../src/core/security/allow.ts'

test('J2: a client may use the verbs of its invitation, by name and by beginning', (t) => {
  const mayUse = compileAllowList(['message', 'jobs.*', 'greet'])
  for (const verb of ['message', 'zmqnet.message', 'jobs.resize', 'greet']) t.true(mayUse(verb), verb)
  for (const verb of ['status', 'zmqnet.status', 'jobs', 'greeting', '', '*']) t.false(mayUse(verb), verb)
})

test('J2: every client may ask whether its node answers, and all its commands do', (t) => {
  for (const allow of [[], ['publish']]) t.true(compileAllowList(allow)('zmqnet.echo'))
})

test('J2: only a client that may publish may ask whether a topic has subscribers', (t) => {
  t.true(compileAllowList(['publish'])('zmqnet.subscribed'))
  for (const allow of [[], ['subscribe', 'status']]) t.false(compileAllowList(allow)('zmqnet.subscribed'))
})

test('J2: members may use every verb, and a client with * too', (t) => {
  for (const mayUse of [compileAllowList(), compileAllowList(['*'])])
    t.true(mayUse('jobs.resize') && mayUse('zmqnet.status'))
  t.false(compileAllowList([])('status'))
})

test('J2: a beginning matches only verbs of programs, unless it starts with "zmqnet."', (t) => {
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
