/** Damage to the file of the embedded engine is an error, never a crash of the node or an empty store. */

import { readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import test from 'ava'
import fc from 'fast-check'
import * as records from '../../../src/integrations/lmdb/records.ts'
import { followed } from '../../features/store/engine-suite.ts'
import { get, MS, put, refusal, Scene } from './scene.ts'

test('a truncated, empty or garbage data file gives STORE_DAMAGED, and a restored one opens again', async (t) => {
  const scene = new Scene(t)
  await scene.fill({ a: '1', large: 'v'.repeat(100_000), b: '2' })
  const sound = readFileSync(scene.file())
  const engine = scene.connect()
  t.is(await get(engine, 'a'), '1')
  truncateSync(scene.file(), 8192)
  await refusal(t, get(engine, 'a'), 'STORE_DAMAGED', /crashed with SIGBUS.*import a backup/)
  const garbage = Buffer.alloc(sound.length, 'garbage')
  for (const bytes of ['', garbage, Buffer.concat([sound.subarray(0, 8192), garbage])]) {
    writeFileSync(scene.file(), bytes)
    await refusal(t, put(engine, 'a', '3'), 'STORE_DAMAGED', /is damaged/)
  }
  writeFileSync(scene.file(), sound)
  t.is(await get(engine, 'b'), '2')
})

test('a corrupt mutex.mdb gives STORE_FAILED instead of STORE_DAMAGED, and is recreated once deleted', async (t) => {
  const scene = new Scene(t)
  await scene.fill({ a: '1' })
  writeFileSync(scene.file('mutex.mdb'), Buffer.alloc(8192))
  const engine = scene.connect()
  await refusal(t, get(engine, 'a'), 'STORE_FAILED', /mutex.mdb is damaged, but has no data.*delete it/)
  rmSync(scene.file('mutex.mdb'))
  t.is(await get(engine, 'a'), '1')
})

test('corruption of a value, header or log record affects only its own key', async (t) => {
  const scene = new Scene(t)
  await scene.fill({ a: 'first value', b: 'second value', c: 'third value' })
  scene.flip('first value')
  scene.flip('second value', -1)
  const engine = scene.connect()
  t.is(await get(engine, 'a'), 'girst value')
  t.is(await followed(engine, 0, 3), 'gone')
  t.deepEqual(await followed(engine, 2, 3), [[3, { c: 'third value' }]])
  await refusal(t, get(engine, 'b'), 'STORE_DAMAGED', /"b".*overwrite or delete it/)
  const remove = (key, revision) => engine.commit({ conditions: [{ key, revision }], writes: [{ key }] }, MS)
  const [ofA, ofB] = [remove('a', 1), remove('b', 2)]
  await refusal(t, ofB, 'STORE_DAMAGED', /"b"/)
  t.true((await ofA).ok)
  await put(engine, 'b', 'new')
  t.is(await get(engine, 'b'), 'new')
})

test('log and head records round-trip, and decode to undefined if truncated or a bit is flipped', (t) => {
  const key = fc.string({ unit: 'grapheme' })
  const value = fc.uint8Array({ minLength: 1 }).map((bytes) => Buffer.from(bytes))
  const write = fc.record({ key, value }, { requiredKeys: ['key'], noNullPrototype: true })
  const revision = fc.nat().chain((number) => fc.array(write).map((writes) => ({ revision: number, writes })))
  const property = fc.property(fc.array(revision, { maxLength: 4 }), fc.nat(), (revisions, place) => {
    const name = records.logKey(place)
    const head = { id: '0123456789abcdef', revision: place, forgotten: 1, logBytes: 2, fileBytes: 2 ** 40 }
    for (const [record, decode, wanted] of [
      [records.encodeLog(name, revisions), (bytes) => records.decodeLog(name, bytes), revisions],
      [records.encodeHead(head), records.decodeHead, head],
    ]) {
      t.deepEqual(decode(record), wanted)
      t.is(decode(record.subarray(0, place % record.length)), undefined)
      record[place % record.length] ^= 1 << (place % 8)
      t.is(decode(record), undefined)
    }
  })
  fc.assert(property, { seed: 22, numRuns: 100 })
})
