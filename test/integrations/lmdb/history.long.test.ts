/** The log of the embedded engine is bounded, and so is its file. */

import { statSync } from 'node:fs'
import test from 'ava'
import { followed } from '../../features/store/engine-suite.ts'
import { get, MS, put, Scene } from './scene.ts'

test('follow() yields "gone" for revisions beyond the history\'s count or byte limit', async (t) => {
  const engine = new Scene(t).connect({ revisions: 3, bytes: 1000 })
  for (const value of '12345') await put(engine, 'a', value)
  t.is(await followed(engine, 1, 5), 'gone')
  t.is((await followed(engine, 2, 5)).length, 3)
  for (const value of '67') await put(engine, 'a', value.repeat(600))
  t.is(await followed(engine, 5, 7), 'gone')
  t.is((await followed(engine, 6, 7)).length, 1)
  t.is(await followed(engine, 8, 9), 'gone')
})

test('a store with no history keeps 1 MiB values, and serves ten concurrent reads of one', async (t) => {
  const engine = new Scene(t).connect({ revisions: 0, bytes: 0 })
  const value = 'v'.repeat(2 ** 20)
  await put(engine, 'a', value)
  const values = await Promise.all(Array.from({ length: 10 }, () => get(engine, 'a')))
  t.true(values.every((each) => each === value))
  t.is(await followed(engine, 0, 1), 'gone')
})

test("follow() can start in the middle of a batch of commits, and the data file's size stays bounded", async (t) => {
  const scene = new Scene(t)
  const engine = scene.connect({ revisions: 100, bytes: 2 ** 20 })
  const round = () => Promise.all([...'abcdefghij'].map((key) => put(engine, key, key.repeat(5000))))
  await round()
  t.deepEqual(await followed(engine, 9, 10), [[10, { j: 'j'.repeat(5000) }]])
  for (let count = 0; count < 100; count++) await round()
  // 10 MB were written, of which the store and its log have 0.6.
  t.true(statSync(scene.file()).size < 3e6)
  t.is((await engine.read({ from: '', prefix: '', limit: 99 }, MS)).entries.length, 10)
})
