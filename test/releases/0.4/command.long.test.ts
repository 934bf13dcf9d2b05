/** Scripts written against the command of release 0.4 keep working. */

import { keysIn } from '../../support/release-output.ts'
import { TOKEN, testCommand } from '../shared/command.ts'
import { IMPORT_USERS, MOSQUITTO_FILES, RELEASE } from './release.ts'

const SET_UP = `node.handle('order', (id, { headers }) => {
  if (id === 0) throw Object.assign(new Error('No such order'), { status: 404 })
  return { id, user: headers['x-user'] }
})
await new Promise((resolve) => node.store.lock('held', () => {
  resolve()
  return new Promise((release) => process.once('SIGTERM', release))
}))`

/** A header that is passed on, an integer of 64 bits, the status of a handler, and a refused encoding. */
async function routesAt(address) {
  const order = async (title, body, more = {}) => {
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json', ...more }
    const answer = await fetch(`http://${address}/call/order`, { method: 'POST', body, headers })
    const text = await answer.text()
    return [`${title} ${answer.status}`, ...(answer.ok ? [text.trim()] : keysIn(text, title))]
  }
  return [
    ...(await order('order', '9007199254740993', { 'x-user': 'ada' })),
    ...(await order('no order', '0')),
    ...(await order('gzip', '1', { 'content-encoding': 'gzip' })),
  ]
}

testCommand(RELEASE, {
  commands: ['store unlock', 'mqtt import-users'],
  lines: [
    'call -n alpha greet 1 --sockets direct',
    'store unlock free --token 1',
    'store unlock held',
    'store unlock held --token 1',
    IMPORT_USERS,
    'mqtt remove-user lamp --users users.json',
  ],
  files: MOSQUITTO_FILES,
  setUp: SET_UP,
  serveFlags: ['--http-call order', '--http-pass-header x-user', '--http-pass-status'],
  routesAt,
})
