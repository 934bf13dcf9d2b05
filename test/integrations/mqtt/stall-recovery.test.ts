/**
 * How long an endpoint or a bridge holds its input after a stall of its process.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { StallRecovery } from '../../../src/integrations/mqtt/stall-recovery.ts'

function scene() {
  const pauses = []
  const made = {
    link: 'open',
    asked: 0,
    stall: undefined,
    isHolding: () => recovery.check() !== undefined,
    async endPauses(count) {
      for (let index = 0; index < count; index++) {
        pauses.shift()?.()
        await nextTurn()
      }
    },
  }
  const host = {
    peers: () => [{ state: 'alive', link: made.link }],
    stalledMs: () => 0,
    pause: () => new Promise((resolve) => pauses.push(resolve)),
    onStall: (_minMs, listener) => {
      made.stall = listener
    },
  }
  const recovery = new StallRecovery(host, () => void made.asked++)
  recovery.watch()
  return made
}

test('StallRecovery holds input until the links reopen if a long stall follows a short one', async (t) => {
  const node = scene()
  // The second round shows that a finished recovery leaves nothing behind.
  for (let round = 0; round < 2; round++) {
    node.stall(1600)
    await node.endPauses(1)
    node.stall(12_000)
    node.link = 'connecting'
    await node.endPauses(10)
    t.true(node.isHolding())
    const { asked } = node
    node.link = 'open'
    await node.endPauses(2)
    t.deepEqual([node.isHolding(), node.asked], [false, asked + 1])
  }
})

test('StallRecovery stops holding input when the event loop stalls repeatedly', async (t) => {
  const node = scene()
  for (const ms of [2000, 2100, 2200, 2300]) {
    node.stall(ms)
    if (ms === 2000) t.true(node.isHolding(), 'the first stall holds the input')
    await node.endPauses(1)
  }
  t.false(node.isHolding())
})
