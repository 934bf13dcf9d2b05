/** Scripts written against the command of release 0.7 keep working. */

import { TOKEN, testCommand } from '../shared/command.ts'
import { RELEASE } from './release.ts'

/** One job waits for a retry before the first line runs. No member handles "mail". */
const SET_UP = `await node.jobs.add('fail', 1, { id: 'flaky', backoff: 3_600_000 })
while (!(await node.jobs.get('fail', 'flaky')).error);`

async function routesAt(address) {
  const request = { method: 'POST', headers: { authorization: `Bearer ${TOKEN}` } }
  const { status } = await fetch(`http://${address}/jobs/greet?priority=5`, request)
  return [`job with a priority ${status}`]
}

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['serve', ...'add promote pause resume'.split(' ').map((action) => `jobs ${action}`)],
  lines: [
    'jobs add mail 1 --id a --priority 5 --keep-failed 1h --delay 1h',
    'jobs add mail 2 --id a --replace --delay 2h',
    'jobs promote mail a',
    'jobs promote mail nothing',
    'jobs pause fail',
    'jobs list',
    'jobs promote fail --retrying',
    'jobs resume fail',
  ],
  setUp: SET_UP,
  serveFlags: ['--jobs --http-jobs greet'],
  routesAt,
})
