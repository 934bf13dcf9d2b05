/** A follower gets the commits of its own engine with their answers, and still misses no revision. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { cpSync, renameSync } from 'node:fs'
import test from 'ava'
import {
  READS_DESCRIPTOR,
  receiveFrames,
  WRITES_DESCRIPTOR,
} from '../../../src/integrations/lmdb/messages.ts'
import { followed } from '../../features/store/engine-suite.ts'
import { get, MS, put, Scene } from './scene.ts'

/** A follower asks after so long without news. */
const FOLLOW_MS = 5000

/** An engine that has committed revision 1, and its LMDB process. */
async function opened(t, scene) {
  const children = []
  const note = ({ process }) => children.push(process)
  subscribe('child_process', note)
  t.teardown(() => unsubscribe('child_process', note))
  const engine = scene.connect()
  await put(engine, 'a', '1')
  return { engine, child: children.find(({ spawnargs }) => spawnargs.join().includes(scene.root)) }
}

test('a commit takes one round trip to the LMDB process, even if it fails or changes nothing', async (t) => {
  const { engine, child } = await opened(t, new Scene(t))
  const startedAt = performance.now()
  const reports = { [WRITES_DESCRIPTOR]: 0, [READS_DESCRIPTOR]: 0 }
  for (const descriptor of Object.keys(reports))
    receiveFrames(child.stdio[descriptor], () => reports[descriptor]++)
  const seen = followed(engine, 1, 21)
  const expected = []
  for (let round = 0; round < 10; round++) {
    expected.push([(await put(engine, 'a', `${round}`)).revision, { a: `${round}` }])
    await engine.commit({ conditions: [{ key: 'a', revision: 0 }], writes: [{ key: 'a' }] }, MS)
    await engine.commit({ conditions: [], writes: [] }, MS)
    expected.push([(await put(engine, 'absent', undefined)).revision, {}])
  }
  t.deepEqual(await seen, expected)
  t.is(reports[WRITES_DESCRIPTOR], 40)
  // A stall of the machine lets the follower ask.
  const stalls = Math.floor((performance.now() - startedAt) / FOLLOW_MS)
  t.true(reports[READS_DESCRIPTOR] <= 2 * stalls, `${reports[READS_DESCRIPTOR]} reads`)
  t.deepEqual(await followed(engine, 1, 21), expected)
})

test('two engines that write in one folder each follow all revisions in order', async (t) => {
  const scene = new Scene(t)
  const engines = [scene.connect(), scene.connect()]
  await Promise.all(engines.map((engine) => get(engine, 'a')))
  const seen = engines.map((engine) => followed(engine, 0, 60))
  const written = []
  const write = async (engine, key) => {
    for (let round = 0; round < 15; round++) {
      const { revision } = await put(engine, key, `${round}`)
      written[revision - 1] = [revision, { [key]: `${round}` }]
      if (round % 5 === 0) t.is(await get(engines[1 - engines.indexOf(engine)], key), `${round}`)
    }
  }
  await Promise.all([...'abcd'].map((key, index) => write(engines[index % 2], key)))
  t.deepEqual(await Promise.all(seen), [written, written])
})

test('the LMDB process sends "changed" for another engine\'s commit, not for its own', async (t) => {
  const scene = new Scene(t)
  const { engine, child } = await opened(t, scene)
  const changed = new Promise((resolve) =>
    receiveFrames(child.stdio[WRITES_DESCRIPTOR], (report) => report.kind === 'changed' && resolve(report)),
  )
  await put(engine, 'a', '2')
  await put(scene.connect(), 'a', '3')
  t.deepEqual(await changed, { kind: 'changed', revision: 3 })
})

test('a commit whose reply is lost when the LMDB process dies is still seen by read() and follow()', async (t) => {
  const scene = new Scene(t)
  const { engine, child } = await opened(t, scene)
  const lost = new Promise((resolve) =>
    child.stdio[WRITES_DESCRIPTOR].removeAllListeners('data').on('data', resolve),
  )
  // A follower throws when it was asking at the kill, and its user then follows again.
  const seen = followed(engine, 0, 3).catch(() => followed(engine, 0, 3))
  const failure = t.throwsAsync(put(engine, 'a', '2'))
  await lost
  child.kill('SIGKILL')
  t.is((await failure).outcome, 'unknown')
  t.is(await get(engine, 'a'), '2')
  await put(engine, 'a', '3')
  t.deepEqual(
    await seen,
    [...'123'].map((a) => [Number(a), { a }]),
  )
})

test('a commit that is still queued when the LMDB process dies is not-sent and never applied', async (t) => {
  const { engine, child } = await opened(t, new Scene(t))
  // The engine's own listener runs next, before the flush at the end of the turn.
  const queued = new Promise((resolve) =>
    child.prependListener('close', () => resolve(put(engine, 'a', '2'))),
  )
  child.kill('SIGKILL')
  const error = await t.throwsAsync(queued, { code: 'STORE_UNAVAILABLE', message: /ended with SIGKILL/ })
  t.is(error.outcome, 'not-sent')
  t.is(await get(engine, 'a'), '1')
  t.like(await put(engine, 'b', '1'), { revision: 2 })
})

test('after the folder is replaced by an older copy, follow() fails instead of yielding a lost commit', async (t) => {
  const scene = new Scene(t)
  const { engine } = await opened(t, scene)
  cpSync(scene.dir, `${scene.dir}.old`, { recursive: true })
  await put(engine, 'a', '2')
  renameSync(scene.dir, `${scene.dir}.away`)
  renameSync(`${scene.dir}.old`, scene.dir)
  await t.throwsAsync(get(engine, 'a'), { message: /was deleted or replaced/ })
  await t.throwsAsync(followed(engine, 1, 2), { message: /was deleted or replaced/ })
})
