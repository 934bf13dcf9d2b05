/** Scripts written against the command of release 0.5 keep working. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { peersOf, until } from '../../support/mesh.ts'
import { hasEvent, Project } from '../../support/release.ts'
import { testCommand } from '../shared/command.ts'
import { bothWays } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

/** The group "mail" has only a keeper, which is a problem in the status, and "bills" has a member. */
const SET_UP = `node.keepFor('orders/+', { group: 'mail' })
await node.subscribe('orders/+', () => {}, { group: 'bills' })`

testCommand(RELEASE, {
  commands: ['store unlock', 'mqtt import-users'],
  lines: [
    'publish -n alpha orders/1 7',
    'status -n alpha',
    'subscribe -n alpha orders/+ --group mail --order-by topic -c 1',
    'store put sessions/ann 1 --ttl 1h',
    'store get sessions/ann',
    'store list sessions/',
    'keys invite till --client --publish a/# --subscribe b/+ --group mail --read c/ --write d/',
    'keys list',
  ],
  setUp: SET_UP,
})

const MAILER = `const { ZMQNET_TOPIC: topic } = process.env
const value = require('fs').readFileSync(0, 'utf8').trim()
require('fs').appendFileSync('done', topic + ' ' + value + '\\n')`

bothWays(RELEASE)(
  'zmqnet handle --group processes the backlog kept by serve --keep-for --group',
  async (t, { versions }) => {
    const project = new Project(t)
    project.write('peers.json', await peersOf(['alpha', 'bravo']))
    project.write('mailer.cjs', MAILER)
    project.write('done', '')
    const [keeper, member] = versions.map(({ command }) => (line) => [command, ...line.split(' ')])
    const env = { ZMQNET_STATE_DIR: project.folder }
    const alpha = project.start(keeper('serve -n alpha --keep-for orders/+ --group mail --json'), env)
    await alpha.until(hasEvent('listening'), 'start')
    await project.run(member('publish -n alpha orders/1 7'), env)
    const handle = member('handle -n bravo --topic orders/+ --group mail --order-by topic --')
    project.start([...handle, process.execPath, 'mailer.cjs'], env)
    const done = () => readFileSync(join(project.folder, 'done'), 'utf8')
    await until(() => done().endsWith('\n'), 'the message')
    t.is(done(), 'orders/1 7\n')
  },
)
