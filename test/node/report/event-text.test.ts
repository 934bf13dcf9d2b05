/** The events of a node, as people read them in the log and on the live page. */

import test from 'ava'
import { lineOf } from '../../../src/node/report/event-text.ts'

const connection = 'inbound 7 from 10.0.0.6:41000'

test('lineOf formats an event as a log level and one line of text', (t) => {
  const alive = { kind: 'peer:alive', peer: 'bravo', incarnation: 3681364683055476 } as const
  t.deepEqual(lineOf({ ...alive, lostMs: undefined }), ['info', 'peer bravo is alive'])
  t.deepEqual(lineOf({ ...alive, lostMs: 3000 }), ['info', 'peer bravo is alive again after 3s'])
  const text = 'its address refuses connections'
  t.deepEqual(lineOf({ kind: 'peer:dead', peer: 'bravo', text }), ['warn', `peer bravo is dead: ${text}`])
})

test('the log line for member:joined says that the node is a member, not that it is running', (t) => {
  t.deepEqual(lineOf({ kind: 'member:joined', member: 'bravo' }), ['info', 'bravo is a member now'])
})

test('a handshake refused for belonging to another network is logged at debug level', (t) => {
  const [reason, text] = ['network', 'This node belongs to "farm"']
  const [level] = lineOf({ kind: 'hello:refused', name: 'alpha', connection, reason, text })
  t.is(level, 'debug')
})

test('lineOf gives a throttling key to the warnings that remote peers can trigger at any rate', (t) => {
  const [reason, text] = ['name-taken', 'alpha has this name']
  const refused = { kind: 'hello:refused', name: 'bravo', connection, text } as const
  t.is(lineOf({ ...refused, reason })[2], 'bravo')
  t.is(lineOf({ ...refused, reason: 'version' })[2], connection)
  t.is(lineOf({ kind: 'violation', connection, text })[2], connection)
})

test('the log text for handler:failed has the error and its cause on separate lines', (t) => {
  const failed = { kind: 'handler:failed', verb: 'greet', from: 'bravo', messageKind: 'call' } as const
  const error = new Error('no', { cause: new Error('because') })
  const lines = lineOf({ ...failed, error })[1].split('\n')
  t.is(lines[0], 'the handler of "greet" failed on a call from bravo: Error: no')
  t.true(lines.includes('caused by Error: because'))
  const [task] = lineOf({ ...failed, messageKind: 'task', error })[1].split('\n')
  t.is(task, 'the task "greet" failed: Error: no')
})

test('a handshake refused as wrong-node is logged at debug level, and a version mismatch as a warning', (t) => {
  const refused = { kind: 'hello:refused', name: 'worker-1', connection: 'inbound 1', text: '' } as const
  t.is(lineOf({ ...refused, reason: 'wrong-node' })[0], 'debug')
  t.is(lineOf({ ...refused, reason: 'version' })[0], 'warn')
})
