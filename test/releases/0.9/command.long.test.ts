/** Scripts written against the command of release 0.9 keep working. */

import { observeCluster, observeSecureMesh } from '../0.8/scripts.ts'
import { testCommand, testRecorded } from '../shared/command.ts'
import { RELEASE } from './release.ts'

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['cluster', 'status', 'serve', 'send', 'keys revoke'],
  lines: ['status -n alpha', 'send -n alpha hello'],
})

// New in 0.9: a received text has `client`, a member has `revoked`, and every secure node has `cipher`.
testRecorded(RELEASE, 'cluster, status --wait and received messages', 'cluster.txt', observeCluster)
testRecorded(RELEASE, 'keys and status in a secure mesh', 'secure.txt', observeSecureMesh)
