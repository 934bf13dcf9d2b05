/** What the examples of 0.1 leave out of its API. PEERS_PATH lists alpha and bravo. */

import assert from 'node:assert/strict'
import * as library from 'zmqnet'
import * as sim from 'zmqnet/sim'

const LIBRARY = `createNode connect formatDuration parseDuration ZmqnetError loadPeers newKeyPair readKeyFile
  writeKeyFile keyPathFor`
const SIM = `nothingRemains staysBounded linksAreFifo allAlive CHECKERS judge outcomesAreHonest runsOnce
  settlesOnceInTime talliesAddUp CALM planFaults unleash forEachSeed describeVerdict runScenario SCENARIOS
  randomFor simulate Workload`
const SCENARIOS = 'lossy shuffled trouble narrow crowded havoc neighbours guarded storm'
for (const name of LIBRARY.split(/\s+/)) assert.ok(name in library, name)
for (const name of SIM.split(/\s+/)) assert.ok(name in sim, name)
for (const name of SCENARIOS.split(' ')) assert.ok(sim.SCENARIOS[name], name)
await (await sim.simulate({ seed: 1, nodes: ['a', 'b'], machines: { left: ['a', 'b'] } })).close()

const peers = { ...library.loadPeers(), sameHost: false }
const alpha = await library.createNode({ name: 'alpha', peers, sameHost: false, maxBody: 4096 })
const bravo = await library.createNode({ name: 'bravo' })
alpha.handle('double', (number) => 2 * number)
bravo.handle('back', (number, context) => context.request('alpha', 'double', number))
const noted = new Promise((resolve) => bravo.handle('note', resolve))
await Promise.all([alpha.ready(), bravo.ready()])

assert.equal(await alpha.request('bravo', 'back', 21, { timeout: 5000 }), 42)
assert.equal((await alpha.send('bravo', 'note', 'hello')).outcome, 'delivered')
assert.equal(await noted, 'hello')
assert.equal(alpha.endpoint, peers.peers[0].address)
assert.equal(alpha.status().endpoint, alpha.endpoint)
assert.equal(alpha.peers()[0].transport, 'tcp')

const client = await library.connect('alpha', { sameHost: true })
assert.equal(client.transport, undefined)
assert.equal(await client.request('double', 2), 4)
assert.equal(client.transport, 'tcp')
// Only its own node is asked, although bravo handles the verb.
await assert.rejects(client.request('back', 1), { code: 'UNKNOWN_VERB' })
await Promise.all([client.close(), alpha.close(), bravo.close()])
console.log('done')
