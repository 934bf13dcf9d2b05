/**
 * Scripts written against the command of release 0.10 keep working. The scripts for a cluster and a secure
 * mesh run in the tests of 0.9.
 */

import { Project } from '../../support/release.ts'
import { describeEnd, testCommand, testRecorded } from '../shared/command.ts'
import { RELEASE } from './release.ts'

testCommand(RELEASE, {
  isOnlyNew: true,
  commands: ['call', 'publish', 'keys invite'],
  lines: ['call -n alpha greet you --header tenant=7', 'call -n alpha misspell', 'call -n alpha check 1'],
  setUp: `node.handle('misspell', () => { throw new TypeError('no such method') })
  const validate = () => ({ issues: [{ message: 'wrong', path: ['a'] }] })
  node.handle('check', () => {}, { body: { '~standard': { version: 1, vendor: 'test', validate } } })`,
})

async function observeRenewal(t, { command }) {
  const project = new Project(t)
  const shown = []
  const run = async (line) => {
    const env = { ZMQNET_STATE_DIR: project.folder }
    const ended = await project.start([command, '--json', ...line.split(' ')], env).ended()
    shown.push(...describeEnd(line, ended))
    return JSON.parse(ended.out)
  }
  await run('keys authority --network plant')
  project.write('old', (await run('keys invite alpha --address 127.0.0.1:1 --until 2998-01-01')).invitation)
  await run('keys invite alpha --renew old --until 2999-01-01')
  await run('keys invite bravo --renew old')
  await run('keys list')
  return shown
}

testRecorded(RELEASE, 'renewals of invitations', 'renewal.txt', observeRenewal)
