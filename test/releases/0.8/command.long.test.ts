/** Scripts written against the command of release 0.8 keep working. */

import { testCommand, testRecorded } from '../shared/command.ts'
import { RELEASE } from './release.ts'
import { observeCluster, observeSecureMesh } from './scripts.ts'

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['cluster', 'status', 'serve', 'send', 'jobs limit', 'keys revoke', 'keys list'],
  lines: ['jobs pause greet', 'jobs limit greet --concurrency 4 --keep-pause', 'jobs resume greet'],
  serveFlags: ['--jobs'],
})

testRecorded(RELEASE, 'cluster, status --wait and received messages', 'cluster.txt', observeCluster)
testRecorded(RELEASE, 'keys and status in a secure mesh', 'secure.txt', observeSecureMesh)
