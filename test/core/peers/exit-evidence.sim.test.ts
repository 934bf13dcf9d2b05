/**
 * L28: when the process of a peer counts as ended.
 */

import test from 'ava'
import { ProcessExitEvidence } from '../../../src/core/peers/exit-evidence.ts'
import { simulate } from '../../../src/sim/index.ts'

for (const [title, steps, hasEnded, { addresses = 1, wasHeard = true } = {}] of [
  ['a vacant address shows the end', 'vacant', true],
  ['later silence does not undo it', 'vacant silent', true],
  ['a message does', 'vacant heard', false],
  ['silence alone shows nothing', 'silent silent', false],
  ['a peer that was never heard may have started since', 'vacant silent', false, { wasHeard: false }],
  [
    'one vacant address beside a silent one shows nothing',
    'silent vacant silent vacant',
    false,
    { addresses: 2 },
  ],
  ['all addresses in a row do', 'silent vacant vacant', true, { addresses: 2 }],
])
  test(`L28: ${title}`, (t) => {
    const evidence = new ProcessExitEvidence()
    for (const step of steps.split(' ')) evidence[step](addresses, wasHeard)
    t.is(evidence.hasEnded, hasEnded)
  })

for (const secure of [false, true])
  test(`L28: a killed subscriber whose port is taken at once causes no warning (secure: ${secure})`, async (t) => {
    await using sim = await simulate({ seed: 1, nodes: ['shop', 'old'], seeds: ['shop'], secure })
    await sim.run(2000)
    await sim.settle(sim.node('old').subscribe('news', () => {}))
    await sim.settle(sim.node('shop').publish('news', 0))
    sim.crash('old')
    await sim.add('new', 'old')
    await sim.run(5000)
    t.like(sim.node('shop').peers(), [{ name: 'old', state: 'dead', ended: true }, { ended: false }])
    await sim.settle(sim.node('shop').publish('news', 1))
    await sim.stop('new')
    await sim.stop('shop')
    t.deepEqual(
      sim.trace.filter((line) => line.includes('log warn: Published')),
      [],
    )
  })
