/** What becomes of a failure when it turns out that nothing arrived. */

import test from 'ava'
import { asUnsent } from '../../src/core/rpc/pending-request.ts'
import { reject } from '../support/samples.ts'

test('asUnsent marks timeout, restarted, aborted and closed failures as not sent, and keeps a rejection', (t) => {
  t.deepEqual(asUnsent({ kind: 'timeout' }), { kind: 'not-sent' })
  t.deepEqual(asUnsent({ kind: 'restarted' }), { kind: 'not-sent' })
  t.deepEqual(asUnsent({ kind: 'aborted', sent: true }), { kind: 'aborted', sent: false })
  t.deepEqual(asUnsent({ kind: 'closed', sent: true }), { kind: 'closed', sent: false })
  const rejected = { kind: 'rejected', reject: reject(1) } as const
  t.is(asUnsent(rejected), rejected)
})
