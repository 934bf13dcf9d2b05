/** Clients and callers of release 0.4 at nodes of today, and the reverse: what a node of 0.3 could not do. */

import { HANGS_MS, signal, until } from '../../support/mesh.ts'
import { all, BODY, bothWays, finishesMessages, mixedMesh, PATIENT } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

async function passesOn(t, pair) {
  const { here, there, client } = await mixedMesh(t, pair)
  const notes = []
  here.handle('note', (body) => void notes.push(body))
  await there.call('note', 'offered', PATIENT)
  t.like(await client.send('note', BODY, { to: 'here' }), { outcome: 'delivered', peer: 'here' })
  await until(() => notes.length === 2, 'the message')
  t.deepEqual(notes[1], BODY)
  await finishesMessages(t, client, there)
}

async function movesOn(t, pair) {
  const { here, there } = await mixedMesh(t, pair)
  const options = { seeds: [there.address], sockets: pair.sockets[0], timeout: HANGS_MS }
  const client = await pair.versions[0].library.connect(options)
  t.teardown(() => client.close({ drain: 0 }))
  const states = await client.subscribe('lamp', { retained: true, onGap() {} })
  await here.publish('lamp', 'ON', { retain: true })
  t.like((await states.next()).value, { value: 'ON' })
  await there.close({ drain: HANGS_MS })
  t.deepEqual((await client.call('here.echo', BODY, { ...PATIENT, idempotent: true })).body, BODY)
  await here.publish('lamp', 'OFF', { retain: true })
  t.like(await all(states, 1), [{ value: 'OFF' }])
}

async function outlastsUpgrade(t, pair) {
  const { here, there } = await mixedMesh(t, pair)
  const [begun, go] = [signal(), signal()]
  there.handle('work', () => {
    begun.resolve()
    return go.promise
  })
  const accepted = here.call('work', 1, PATIENT)
  await begun.promise
  const { address } = there
  const closed = there.close({ drain: HANGS_MS })
  const waiting = here.call('work', 2, { ...PATIENT, to: 'there' })
  go.resolve('before')
  await closed
  const options = { name: 'there', bind: address, seeds: [here.address], sockets: pair.sockets[1] }
  const restarted = await pair.versions[0].library.createNode(options)
  t.teardown(() => restarted.close({ drain: 0 }))
  restarted.handle('work', () => 'after')
  t.deepEqual(await Promise.all([accepted, waiting]), ['before', 'after'])
}

for (const kind of ['libzmq', 'direct'] as const) {
  const both = bothWays(RELEASE, [kind, kind])
  both('client.send() reaches another member through its node, and client.close() drains', passesOn)
  both('a client fails over with its subscription to another member when its node closes', movesOn)
  both('a call to a named node waits while that node restarts with the other version', outlastsUpgrade)
}
