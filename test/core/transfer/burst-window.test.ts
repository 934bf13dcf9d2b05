/** When a connection gets a wider window, and how large one-way messages keep their order within it. */

import test from 'ava'
import { BurstWindow } from '../../../src/core/transfer/burst-window.ts'
import { DEFAULT_FLOW_SETTINGS } from '../../../src/core/transfer/outgoing.ts'
import { send } from '../../support/samples.ts'
import { End, LINE, settle } from './scene.ts'

const MIB = 1024 * 1024
const sendOf = (sequence, bytes) =>
  send(sequence, { body: { type: 'raw', bytes: Buffer.alloc(bytes) }, expiresAt: 60_000 })

function windowAfter(times, askedAt = times.at(-1)) {
  const window = new BurstWindow()
  for (const now of times) window.confirmed(now, MIB / 4, (times.length * MIB) / 4)
  return window.bytesAt(askedAt) / MIB
}

/** Two ends whose first body has had round trips of 400 ms. */
function pairOf({ takesBursts = true, maxBodyBytes = 64 * MIB } = {}) {
  const [sender, receiver] = [0, 1].map(() => new End(maxBodyBytes, DEFAULT_FLOW_SETTINGS))
  sender.transfers.open(LINE, maxBodyBytes, true, takesBursts)
  receiver.transfers.open(LINE, maxBodyBytes, true, true)
  sender.send(0, sendOf(1, MIB))
  receiver.receive(0, sender.take())
  settle(400, sender, receiver)
  return { sender, receiver }
}

test('K23: BurstWindow widens when credits arrive in bursts, but not when they are evenly spaced', (t) => {
  t.is(windowAfter([400, 400]), 5)
  t.is(windowAfter(Array(16).fill(400)), 12)
  t.is(windowAfter([400, 400, 800, 800, 1200, 1200]), 1, 'a busy process on a full link')
  t.is(windowAfter([200, 400, 600, 800]), 0.75)
  t.is(windowAfter([10, 10, 10, 410]), 10, 'most credits came before the turn')
  t.is(windowAfter([8000, 8000]), 0.25)
})

test('K23: BurstWindow returns to 0 after 2 s without credits, or when credits arrive continuously', (t) => {
  t.is(windowAfter([400, 400], 2400), 0)
  t.is(windowAfter(Array.from({ length: 50 }, (_, index) => 400 + 10 * index)), 0)
})

test('K23: chunks are sent beyond the credit only to a receiver that supports bursts', (t) => {
  const chunks = [true, false].map((takesBursts) => {
    const { sender } = pairOf({ takesBursts })
    sender.send(400, sendOf(2, 4 * MIB))
    return sender.takeOf('chunk').length
  })
  t.deepEqual(chunks, [32, 4])
})

test('K24: a large one-way message does not overtake an earlier one that waits for receiver memory', (t) => {
  const { sender, receiver } = pairOf({ maxBodyBytes: 2 * MIB })
  for (const [index, size] of [2, 1, 2, 1 / 64, 0.5].entries())
    sender.send(400, sendOf(index + 2, size * MIB))
  // The send queue lets offers pass chunks.
  sender.sent.sort((one, other) => Number(one.kind === 'chunk') - Number(other.kind === 'chunk'))
  settle(400, sender, receiver)
  sender.transfers.wake(900)
  settle(900, sender, receiver)
  t.deepEqual(
    receiver.arrived.map(({ sequence }) => sequence),
    [1, 2, 3, 4, 5, 6],
  )
})

test('K24: without a burst window, a large one-way message is offered only after the previous one is sent', (t) => {
  const { sender } = pairOf({ takesBursts: false })
  for (const sequence of [2, 3]) sender.send(400, sendOf(sequence, MIB))
  t.is(sender.takeOf('offer').length, 1)
})
