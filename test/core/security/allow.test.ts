/** Which verbs an invitation allows. */

import test from 'ava'
import { rulesOf } from '../../../src/core/security/allow.ts'

test('J2: a client may use the verbs of its invitation, by name and by beginning', (t) => {
  const mayUse = rulesOf(['message', 'jobs.*', 'greet'])
  for (const verb of ['message', 'zmqnet.message', 'jobs.resize', 'greet']) t.true(mayUse(verb), verb)
  for (const verb of ['status', 'zmqnet.status', 'jobs', 'greeting', '', '*']) t.false(mayUse(verb), verb)
})

test('J2: every client may ask whether its node answers, and all its commands do', (t) => {
  for (const allow of [[], ['publish']]) t.true(rulesOf(allow)('zmqnet.echo'))
})

test('J2: members may use every verb, and a client with * too', (t) => {
  for (const mayUse of [rulesOf(), rulesOf(['*'])]) t.true(mayUse('jobs.resize') && mayUse('zmqnet.status'))
  t.false(rulesOf([])('status'))
})

test('J2: a beginning matches only verbs of programs, unless it starts with "zmqnet."', (t) => {
  for (const pattern of ['z*', 'zmq*', 'zmqnet*']) {
    const mayUse = rulesOf([pattern])
    t.true(mayUse('zmqnetwork'), pattern)
    for (const verb of ['zmqnet.store.write', 'zmqnet.publish', 'zmqnet.status'])
      t.false(mayUse(verb), pattern)
  }
  t.true(rulesOf(['zmqnet.*'])('zmqnet.publish'))
  t.deepEqual(['zmqnet.store.write', 'zmqnet.publish'].map(rulesOf(['zmqnet.store.*'])), [true, false])
})
