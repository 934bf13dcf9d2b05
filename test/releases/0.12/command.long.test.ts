/**
 * Scripts written against the command of release 0.12 keep working. The scripts for a cluster and a secure
 * mesh run in the tests of 0.9.
 */

import { testCommand } from '../shared/command.ts'
import { RELEASE } from './release.ts'

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['jobs cancel'],
  lines: [
    'call -n alpha holes',
    'jobs add -n alpha mail 1',
    'jobs cancel -n alpha mail --all',
    'jobs cancel -n alpha mail --all',
  ],
  setUp: "node.handle('holes', (_, { call }) => Promise.all([undefined, call('greet', 'you')]))",
})
