/** Each block of the guide to security, in its order, on three machines and with the farm of the examples. */

import {
  copyFileSync,
  mkdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { resolve } from 'node:path'
import test from 'ava'
import type { Running } from '../../support/child.ts'
import { Namespaces } from '../../support/namespaces.ts'
import { nameOf, Reader, workersOf } from '../../support/reader.ts'
import { skip } from '../../support/skip.ts'

const [FIRST, SECOND, OWN] = ['10.0.0.1', '10.0.0.2', '10.0.0.3']

/** A folder `farm` with the examples, in which this checkout is installed. */
function install(reader: Reader, machine: string): void {
  const inFarm = (path: string) => reader.path(machine, 'farm', path)
  mkdirSync(inFarm('node_modules/.bin'), { recursive: true })
  writeFileSync(inFarm('package.json'), '{}')
  symlinkSync(resolve('.'), inFarm('node_modules/zmqnet'))
  symlinkSync(resolve('bin/zmqnet.js'), inFarm('node_modules/.bin/zmqnet'))
  for (const file of ['worker.mjs', 'caller.mjs']) copyFileSync(`examples/${file}`, inFarm(file))
}

const logs = (node: Running, text: string) => node.untilErr((err) => err.includes(text), text)

test('the commands of the security guide invite nodes, limit clients, revoke and replace keys', async (t) => {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined && skip(t, obstacle)) return
  const reader = new Reader(t, 'docs/operate/security.md', [FIRST, SECOND, OWN])
  for (const machine of [FIRST, SECOND, OWN]) install(reader, machine)

  // Connect two machines securely
  await reader.run(OWN)
  t.is(statSync(reader.path(OWN, 'farm/alpha.invite')).mode & 0o777, 0o600)
  const nodes = [reader.start(FIRST), reader.start(SECOND)] as const
  await reader.sees(nodes[1])
  const joined = async (worker: Running): Promise<string> => {
    const name = await nameOf(worker)
    await Promise.all(nodes.map((node) => logs(node, `peer ${name} is alive`)))
    return name
  }

  // Invite your programs
  await reader.run(OWN)
  const startWorker = reader.next('sh')
  const old = await joined(reader.start(SECOND, startWorker))
  const runCaller = reader.next('sh')
  t.deepEqual(await workersOf(t, reader.start(FIRST, runCaller)), [old])

  // Limit what a client may do
  await reader.sees(await reader.run(OWN))
  const refused = reader.start(OWN)
  await reader.sees(refused)
  t.not((await refused.ended()).code, 0)

  // Limit a client to some topics and keys
  await reader.run(OWN)
  const outside = reader.start(OWN)
  await reader.sees(outside)
  t.not((await outside.ended()).code, 0)

  // Revoke an invitation
  const revoked = await reader.run(OWN)
  await reader.sees(revoked)
  t.regex(revoked.out, /^ops +client +revoked/m)
  t.regex(revoked.out, /^checkout +client +valid .* --publish 'shop\/7\/#' .* --write 'checkouts\/7\/'$/m)

  // Renew an invitation, first without the authority. The caller runs with the result below.
  const renew = reader.next('sh')
  const copies = [OWN, FIRST].map((machine) => reader.path(machine, 'farm/caller.invite'))
  const read = () => copies.map((path) => readFileSync(path, 'utf8'))
  const [earlier, authority] = [read(), reader.path(OWN, 'farm/zmqnet.authority')]
  renameSync(authority, `${authority}.away`)
  // An interactive shell goes on after a failed command.
  t.not((await reader.start(OWN, `set +e\n${renew}`).ended()).code, 0)
  t.deepEqual(read(), earlier)
  renameSync(`${authority}.away`, authority)
  t.regex((await reader.run(OWN, renew)).err, /Restart its process/)
  t.notDeepEqual(read(), earlier)
  t.is(statSync(copies[0]).mode & 0o777, 0o600)

  // Replace a key. The old worker is left running, to show that its invitation ends.
  const [, before = ''] = /--before (\S+)/.exec((await reader.run(OWN)).err) ?? []
  const fresh = await joined(reader.start(SECOND, startWorker))
  await reader.run(OWN, reader.next('sh').replace(/(?<=--before )\S+/, before))
  t.deepEqual(await workersOf(t, reader.start(FIRST, runCaller)), [fresh])
  t.deepEqual(reader.unread, [])
})
