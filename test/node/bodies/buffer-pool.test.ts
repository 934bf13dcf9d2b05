/** When the copy of a large body is used for another call. */

import test from 'ava'
import { BufferPool, MAX_SPARE_BYTES } from '../../../src/node/bodies/buffer-pool.ts'

const MIB = 1024 * 1024
const CONFIRMED = { phase: 'settled', unconfirmedSends: 0 }

function sparesOf() {
  const driver = { now: 0, task: undefined, schedule: (task) => Object.assign(driver, { task }) }
  const spares = new BufferPool(driver)
  const lend = (bytes = MIB, verb = 'store', to = 'bravo') => spares.lend(verb, to, Buffer.alloc(bytes, 1))
  const end = (loan, operations = [CONFIRMED]) => {
    loan.operations.push(...operations)
    spares.giveBack(loan)
    return loan.bytes.buffer
  }
  return { driver, lend, end }
}

test('BufferPool reuses a confirmed buffer for one later body of similar size, for the same verb and peer', (t) => {
  const { lend, end } = sparesOf()
  const memory = end(lend())
  const others = [lend(MIB + 1), lend(MIB / 2), lend(MIB, 'other'), lend(MIB, 'store', 'charlie')]
  t.false(others.some(({ bytes }) => bytes.buffer === memory))
  const { bytes } = lend(MIB - 7)
  t.deepEqual([bytes.buffer === memory, bytes.length], [true, MIB - 7])
  t.false(lend().bytes.buffer === memory)
})

test('BufferPool never reuses a buffer that some attempt may still send', (t) => {
  for (const other of [{ unconfirmedSends: 1 }, { phase: 'waiting' }]) {
    const { lend, end } = sparesOf()
    const memory = end(lend(), [CONFIRMED, { ...CONFIRMED, ...other }])
    t.false(lend().bytes.buffer === memory)
  }
})

test('BufferPool keeps at most MAX_SPARE_BYTES of spare buffers, and frees them when they stay unused', (t) => {
  const { driver, lend, end } = sparesOf()
  const lendMany = () => Array.from({ length: 20 }, () => lend())
  const first = lendMany().map((loan) => end(loan))
  const second = lendMany().map((loan) => end(loan))
  t.is(second.filter((memory) => first.includes(memory)).length, MAX_SPARE_BYTES / MIB)
  driver.task.run()
  t.false(second.includes(lend().bytes.buffer))
})
