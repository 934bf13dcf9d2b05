/** The one warning of a node whose seed belongs to another mesh. */

import test from 'ava'
import { startNode } from '../../../src/node/member/node.ts'
import { simulate } from '../../../src/sim/index.ts'
import { authorityOf, securityOf } from '../../../src/sim/keys.ts'
import { LogLines } from '../../support/mesh.ts'

/** The process warnings of a minute, in which "host" has the settings `own`, and "hub" as its seed. */
async function warningsOf(t, own, { first = async (_sim) => {}, ...options } = {}) {
  const warnings = []
  const { emitWarning } = process
  process.emitWarning = (text) => warnings.push(text)
  const sim = await simulate({
    seed: 1,
    nodes: ['hub', 'host', 'third'],
    seeds: ['hub', 'third'],
    ...options,
    startNode: (settings, world) => startNode({ ...settings, log: undefined, ...own(settings.name) }, world),
  })
  t.teardown(() => sim.close())
  await first(sim)
  await sim.run(60_000)
  process.emitWarning = emitWarning
  return warnings
}
const ofHost = (settings) => (name) => name === 'host' && settings

test.serial('seeds of another network or authority cause one process warning with the remedy', async (t) => {
  const ofNetwork = await warningsOf(t, ofHost({ network: 'other' }))
  t.is(ofNetwork.length, 1)
  t.regex(ofNetwork[0], /seed \w+:\d+ .*the same "network"/)
  const security = securityOf(authorityOf(2, 'sim'), 'host')
  const ofKey = await warningsOf(t, ofHost({ security }), { secure: true })
  t.is(ofKey.length, 1)
  t.regex(ofKey[0], /seed \w+:\d+ .*the same authority/)
  const log = new LogLines()
  t.deepEqual(await warningsOf(t, ofHost({ network: 'other', log })), [])
  t.is(log.matching(/^warn this node has not reached its mesh/).length, 1)
})

test.serial(
  'no process warning is emitted if the seeds are down or guessed, or if one of them is in the right network',
  async (t) => {
    const crash = async (sim) => void (await Promise.all([sim.crash('hub'), sim.crash('third')]))
    t.deepEqual(await warningsOf(t, () => ({}), { first: crash }), [])
    t.deepEqual(await warningsOf(t, ofHost({ network: 'other', isOnOneMachine: true })), [])
    t.deepEqual(await warningsOf(t, (name) => name === 'third' && { network: 'other', seeds: [] }), [])
  },
)
