/** Scripts written against the command of release 0.6 keep working. */

import { keysIn } from '../../support/release-output.ts'
import { TOKEN, testCommand } from '../shared/command.ts'
import { RELEASE } from './release.ts'

/** One job is done and one has failed before the first line runs. No member handles "mail". */
const SET_UP = `await node.subscribe('orders/+', () => {}, { group: 'mail' })
await node.jobs.add('greet', 'ann', { id: 'done' })
await node.jobs.add('fail', 1, { id: 'failed', attempts: 1 })
await Promise.allSettled([node.jobs.result('greet', 'done'), node.jobs.result('fail', 'failed')])`

async function routesAt(address) {
  const ask = async (title, path, options = {}) => {
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
    const answer = await fetch(`http://${address}/jobs/${path}`, { headers, ...options })
    return [`${title} ${answer.status}`, ...keysIn(await answer.text(), title)]
  }
  const post = { method: 'POST', body: '"bob"' }
  return [
    ...(await ask('new job', 'greet?id=later&delay=2h', post)),
    ...(await ask('taken id', 'greet?id=later', post)),
    ...(await ask('done job', 'greet/done')),
    ...(await ask('no job', 'greet/nothing')),
  ]
}

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: [
    ...['serve', 'handle', 'lock', 'keys invite'],
    ...'add get list cancel retry limit'.split(' ').map((action) => `jobs ${action}`),
    ...'get put delete list watch export import increment touch sql'
      .split(' ')
      .map((action) => `store ${action}`),
  ],
  lines: [
    'jobs add mail 1 --id nightly --cron @daily --timezone Europe/Berlin',
    'jobs add greet bob --id done',
    'jobs get greet done',
    'jobs list fail failed',
    'jobs limit fail --concurrency 0 --per-second 5',
    'jobs list',
    'jobs retry fail --all',
    'jobs cancel mail nightly',
    'store increment visits --ttl 1h',
    'store touch visits --ttl 2h',
    'publish -n alpha orders/1 7 --until group:mail',
    'keys authority --network plant',
    'keys invite till --client --jobs mail',
    'keys list',
  ],
  setUp: SET_UP,
  serveFlags: ['--jobs --http-jobs greet'],
  routesAt,
})
