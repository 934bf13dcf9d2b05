/**
 * Scripts written against the command of release 0.11 keep working. The scripts for a cluster and a secure
 * mesh run in the tests of 0.9.
 */

import { testCommand } from '../shared/command.ts'
import { RELEASE } from './release.ts'

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['call', 'publish', 'jobs cancel', 'jobs retry'],
  lines: [
    'call -n alpha greet you -H tenant=7',
    'call -n alpha reach',
    'publish -n alpha news 1 -H tenant=7',
  ],
  setUp: `const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' })
  node.handle('reach', () => { throw new TypeError('fetch failed', { cause }) })`,
})
