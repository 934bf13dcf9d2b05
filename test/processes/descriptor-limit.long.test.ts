/** A member whose process may open fewer files than it has clients. */

import { existsSync, readdirSync } from 'node:fs'
import { type Client, connect } from '../../src/index.ts'
import { socketsOf, test } from '../support/both-sockets.ts'
import { HANGS_MS, peersOf, startNode, until } from '../support/mesh.ts'
import { limited, NodeProcess } from '../support/node-processes.ts'
import { skip } from '../support/skip.ts'

const LIMIT = 120
const RESERVED = 48

test('a node near its file descriptor limit refuses extra clients, logs a ulimit hint, and still admits a member', async (t) => {
  if (!existsSync('/proc/self/limits')) return skip(t, 'Only Linux tells the limit')
  const peers = await peersOf(['alpha', 'bravo'])
  const bravo = await NodeProcess.start(t, { name: 'bravo', peers }, limited(LIMIT))
  const options = { ...socketsOf(t), peers, timeout: 2 * HANGS_MS }
  const clients: Client[] = []
  const closeAll = () => Promise.all(clients.splice(0).map((client) => client.close({ drain: 0 })))
  t.teardown(async () => void (await closeAll()))
  const arrivals = Array.from({ length: LIMIT }, async () => clients.push(await connect('bravo', options)))
  await until(() => clients.length === LIMIT - RESERVED, 'the free descriptors serve clients')
  await until(() => bravo.logs.some((line) => /only 120 files.*ulimit -n/.test(line)), 'it names the cure')
  await until(() => readdirSync(`/proc/${bravo.pid}/fd`).length < LIMIT - 10, 'the others have hung up')
  const alpha = await startNode(t, { name: 'alpha', peers })
  await alpha.ready(HANGS_MS)
  t.like(await alpha.call('who', undefined, { to: 'bravo' }), { pid: bravo.pid })
  await closeAll()
  await Promise.all(arrivals)
})
