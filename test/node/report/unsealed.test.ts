/** The warning about a client of a secure mesh that does not seal its frames (J8). */

import test from 'ava'
import { EventReporter } from '../../../src/node/report/reporter.ts'

test('J8: a node warns once about secure clients that do not seal, and not about other clients', (t) => {
  const warnings = []
  const log = { warn: (text) => warnings.push(text), debug() {} }
  const reporter = new EventReporter({ log, driver: { now: 0, transport: {} } })
  const sessions = [
    { name: 'plain' },
    { name: 'sealed', certificate: {}, seal: {} },
    { name: 'foreign', certificate: {} },
    { name: 'another', certificate: {} },
  ]
  for (const session of sessions) reporter.reportCore({ kind: 'session-opened', session })
  t.is(warnings.length, 1)
  t.regex(warnings[0], /"foreign" does not seal/)
})
