/** Who gets room for groups on the card of a node (G14). */

import test from 'ava'
import { scene } from './scene.ts'

/** With this filter, a group takes 512 bytes. */
const filterOf = (owner, index = 0) => `${owner}/${index}/`.padEnd(491, 'x')
const LIMIT = 16

async function hub(t, options = {}) {
  const all = await scene(t, [], options)
  const { sim } = all
  /** Resolves with the error, if there is one. */
  const enter = (party, filter, handler = () => {}) =>
    sim.settle(party.subscribe(filter, handler, { group: 'mail' }).then(() => undefined, String))
  const greedy = await sim.client('shop')
  for (let index = 0; index < LIMIT; index += 1) t.is(await enter(greedy, filterOf('a', index)), undefined)
  return { ...all, enter, greedy, node: sim.node('shop') }
}

test("G14: a client's groups get 8 KiB of node metadata, and a 2 KiB reserve serves four more clients", async (t) => {
  const { sim, enter, greedy, node } = await hub(t)
  t.regex(await enter(greedy, 'more'), /more than 8 KiB; use fewer, with wildcards.*the client "client-/)
  const other = await sim.client('shop')
  t.regex(await enter(other, 'x'.repeat(600)), /more than 8 KiB; use a shorter filter/)
  t.is(await enter(other, filterOf('a', 3)), undefined, 'a group that is there takes no room')
  t.is(await enter(other, filterOf('b')), undefined)
  t.regex(await enter(other, 'more'), /up to 512 bytes/)
  await sim.settle(greedy.close())
  t.is(await enter(node, filterOf('own')), undefined, 'while the node lingers in the groups of the first')
  for (const owner of 'cd') t.is(await enter(await sim.client('shop'), filterOf(owner)), undefined)
  const last = await sim.client('shop')
  t.regex(await enter(last, 'late'), /fill the reserve of 2 KiB; use another node/)
  await sim.run(61_000)
  // The groups in the reserve take nothing of the 8 KiB.
  for (let index = 1; index < LIMIT; index += 1) t.is(await enter(last, filterOf('e', index)), undefined)
})

test('G14: clients with the same invitation share one metadata quota for groups, even after one has closed', async (t) => {
  const { sim, enter, greedy, node } = await hub(t, { secure: true })
  await sim.settle(greedy.close())
  t.regex(await enter(await sim.client('shop'), 'more'), /not for the client "client"$/)
  t.is(await enter(node, 'own'), undefined)
})

test("G14: groups in the node metadata's reserve are evicted when the node's own verbs need the space", async (t) => {
  const { sim, enter, node } = await hub(t)
  const got = []
  const [older, newer] = [await sim.client('shop'), await sim.client('shop')]
  await enter(older, filterOf('b'), (value) => void got.push(value))
  await enter(newer, filterOf('c'))
  node.keepFor(filterOf('own'), { group: 'mail' })
  const listed = () => node.members()[0].announced['zmqnet.groups'].length
  t.throws(() => node.announce('huge', 'x'.repeat(9000)), { code: 'INVALID_ARGUMENT' })
  t.is(listed(), LIMIT + 3, 'what cannot fit displaces nothing')
  const verbs = Array.from({ length: 115 }, (_, index) => `${index}`.padStart(61, 'v'))
  for (const verb of verbs) node.handle(verb, () => 1)
  await sim.run(2000)
  t.is(listed(), LIMIT + 1)
  t.regex(sim.trace.join(), /"shop" leaves the group "mail" with "own\/.* more than 16 KiB/)
  t.regex(sim.trace.join(), /the subscription to "c\/.* has ended: .*more than 16 KiB; use another node/)
  await sim.settle(node.publish(filterOf('b'), 'still'))
  for (const verb of verbs) node.unhandle(verb)
  await sim.run(2000)
  t.deepEqual(got, ['still'])
  t.is(listed(), LIMIT + 2, 'the keeper is back')
})

test("G14: an MQTT device's group that was evicted from full node metadata resumes when space is free", async (t) => {
  const { sim, node } = await hub(t)
  const topics = node[Symbol.for('zmqnet.topics')]
  const [filter, got] = [filterOf('device'), []]
  topics.pin(filter, 'mail', { name: 'the MQTT user "b"' })
  const joining = topics.join(filter, (value) => void got.push(value), { group: 'mail', isDevice: true })
  ;(await sim.settle(joining)).setOffered(true)
  node.announce('large', 'x'.repeat(7800))
  await sim.run(2000)
  t.regex(sim.trace.join(), /leaves the group "mail" with "device\/.* of the MQTT user "b"/)
  node.announce('large', undefined)
  await sim.run(2000)
  await sim.settle(node.publish(filter, 'back'))
  await sim.run(1000)
  t.deepEqual(got, ['back'])
})
