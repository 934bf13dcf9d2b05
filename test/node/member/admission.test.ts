/** The caller's side of shutdown admission (E5). */

import test from 'ava'
import { ShutdownAdmission } from '../../../src/node/member/admission.ts'

test('E5: ShutdownAdmission resends the calls that it covers, including one rejected during its query', async (t) => {
  const [resent, rejected] = [[], { by: 1 }]
  const pending = [{ sequence: 1 }, { sequence: 2, rejected }, { sequence: 3 }].map((each) => ({
    ...each,
    request: {},
  }))
  const to = { peer: 'closing', pending: { all: () => pending } }
  const core = {
    outbound: { caller: { resend: (_, { sequence }) => resent.push(sequence) } },
  }
  const ask = async () => {
    for (const operation of pending) operation.rejected = rejected
    return true
  }
  const driver = { core, afterCommand: () => pending.splice(0) }
  await new ShutdownAdmission({ driver, servesMember: () => true, ask }).seek(to)
  t.deepEqual(resent, [1, 2])
})
