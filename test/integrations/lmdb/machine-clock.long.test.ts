/**
 * P10: what the stamp of a renewal proves.
 */

import test from 'ava'
import { connect, createNode } from '../../../src/index.ts'
import { clockOf, thisMachine } from '../../../src/integrations/lmdb/machine-clock.ts'
import { peersOf, quiet, signal, temporaryFolder } from '../../support/mesh.ts'
import { skip } from '../../support/skip.ts'

const TTL_MS = 500

function clockAt(monotonicMs, wallMs, { boot = 'first', id = 'ours' } = {}) {
  return clockOf({ boot, id, monotonicMs: () => monotonicMs, wallMs: () => wallMs })
}

test("P10: ageOf returns a safe lower bound for a timestamp's age after clock jumps and reboots", (t) => {
  const stamp = clockAt(5000, 100_000).stamp()
  t.is(clockAt(8000, 103_000).ageOf(stamp), 3000)
  t.is(clockAt(8000, 900_000).ageOf(stamp), 3000, 'the wall clock has jumped ahead')
  t.is(clockAt(8000, 0).ageOf(stamp), 0, 'it has jumped back')
  t.is(clockAt(2000, 900_000, { boot: 'second' }).ageOf(stamp), 2000, 'after a reboot')
  t.is(clockAt(9000, 900_000, { boot: 'second', id: 'other' }).ageOf(stamp), 0, 'on another machine')
  const unnamed = clockAt(5000, 100_000, { id: '' }).stamp()
  t.is(clockAt(9000, 900_000, { boot: 'second', id: '' }).ageOf(unnamed), 0)
  t.is(clockAt(8000, 103_000).ageOf(Uint8Array.of(0)), 0, 'a renewal of 0.3')
})

test("P10: after a store restart, lock() with wait: 0 succeeds only if the previous holder's ttl is over", async (t) => {
  if (thisMachine() === undefined) return skip(t, 'only Linux names its boot')
  const folder = temporaryFolder(t)
  const peers = await peersOf(['keeper'])
  const serve = () =>
    createNode({ name: 'keeper', peers, stateDir: folder, store: { dir: `${folder}/store` } })
  const keeper = await serve()
  const client = await connect('keeper', { peers })
  const end = signal()
  const hold = (name, ttl) =>
    new Promise((held) => client.store.lock(name, () => held() ?? end.promise, { ttl }).catch(() => {}))
  await hold('long', 3_600_000)
  await hold('short', TTL_MS)
  await keeper.close({ drain: 0 })
  await client.close({ drain: 0 })
  end.resolve()
  await quiet(TTL_MS)
  const next = await serve()
  t.teardown(() => next.close())
  t.is(await next.store.lock('short', () => 'got', { wait: 0 }), 'got')
  await t.throwsAsync(
    next.store.lock('long', () => {}, { wait: 0 }),
    { code: 'LOCK_BUSY' },
  )
})
