/** Real processes share the folder of the embedded engine, and are killed, frozen and interrupted. */

import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import { followed } from '../../features/store/engine-suite.ts'
import { get, put, refusal, Scene, skipsUnless } from './scene.ts'

const CHILDREN = ['cat', '/proc/thread-self/children']
const childOf = ({ process: { pid } }) =>
  Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10)

async function endOf(pid) {
  try {
    while (!/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))) await pause(POLL_MS)
  } catch {
    // It is gone.
  }
}
const POLL_MS = 10

const COUNTER = `for (;;) {
  const { entries: [entry] } = await engine.read({ from: 'count', limit: 1 }, MS)
  const count = Number(entry?.value.toString() ?? 0) + 1
  const conditions = [{ key: 'count', revision: entry?.revision ?? 0 }]
  const { ok } = await engine.commit({ conditions, writes: [{ key: 'count', value: Buffer.from('' + count) }] }, MS)
  if (ok) say(count)
}`

test('killing processes that increment a shared counter loses or duplicates no acknowledged write', async (t) => {
  const scene = new Scene(t)
  const confirmed = []
  const live = async (writes) => {
    const program = scene.program(COUNTER)
    let count = 0
    for (let line = await program.line(); line !== undefined; line = await program.line()) {
      confirmed.push(Number(line))
      if (++count === writes) program.kill('SIGKILL')
    }
    t.true(count >= writes)
  }
  await Promise.all([live(10).then(() => live(10)), live(25), live(40)])
  t.is(new Set(confirmed).size, confirmed.length)
  const engine = scene.connect()
  const { revision } = await put(engine, 'end', 'now')
  t.true(revision > Math.max(...confirmed))
  const expected = Array.from({ length: revision - 1 }, (_, index) => [index + 1, { count: `${index + 1}` }])
  t.deepEqual((await followed(engine, 0, revision)).slice(0, revision - 1), expected)
})

test('while another writer is frozen, reads work, and a commit past its deadline is never applied', async (t) => {
  const scene = new Scene(t)
  const [engine, closing] = [scene.connect(), scene.connect()]
  await Promise.all([put(engine, 'a', '1'), get(closing, 'a')])
  const writer = await scene.frozenWriter()
  const sent = await t.throwsAsync(put(engine, 'a', '2', 200), { message: /frozen in a write/ })
  t.like(sent, { code: 'STORE_UNAVAILABLE', outcome: 'unknown' })
  await refusal(t, put(engine, 'a', '3', 20), 'STORE_UNAVAILABLE', /frozen in a write/)
  t.is(await get(engine, 'a'), '1')
  const cut = t.throwsAsync(put(closing, 'a', '4'), { message: /is closed/ })
  await closing.close()
  t.is((await cut).outcome, 'unknown')
  await writer.end()
  t.like(await put(engine, 'b', '1'), { revision: 2 })
})

test('commits are blocked while another process opens the store, because LMDB would undo them', async (t) => {
  const scene = new Scene(t)
  const engine = scene.connect()
  await put(engine, 'a', '1')
  const opener = await scene.frozenOpener()
  await t.throwsAsync(put(engine, 'a', '2', 1000), { code: 'STORE_UNAVAILABLE' })
  t.is(await get(engine, 'a'), '1')
  await opener.end()
  t.like(await put(engine, 'b', '1'), { revision: 2 })
})

test('while another writer is frozen, the LMDB child process ends however its parent exits', async (t) => {
  if (skipsUnless(t, ...CHILDREN)) return
  const scene = new Scene(t)
  await scene.fill({ a: '1' })
  await scene.frozenWriter()
  const endings = ['', 'process.exit()', `process.kill(process.pid, 'SIGKILL')`]
  const check = async (ending) => {
    const program = scene.program(`await put(engine, 'a', '2', 500).catch(sayFault)
      for await (const _ of process.stdin);
      ${ending}`)
    t.regex(await program.line(), /^STORE_UNAVAILABLE not-sent/)
    const child = childOf(program)
    t.true(child > 0)
    program.endInput()
    await Promise.all([program.ended(), endOf(child)])
  }
  await Promise.all(endings.map(check))
})

test("the LMDB process inherits only Yarn's hooks from NODE_OPTIONS, and its error quotes its stderr", async (t) => {
  if (skipsUnless(t, ...CHILDREN)) return
  const body = `process.env.NODE_OPTIONS = '-r /no/other.js --require "/no/my app/.pnp.cjs"'
    await put(engine, 'a', '1').catch(sayFault)`
  const line = await new Scene(t).program(body).line()
  t.regex(line, /ended with code 1 \(stderr: .*Cannot find module '\/no\/my app\/\.pnp\.cjs'/)
})

test('the LMDB process ignores SIGTERM, SIGINT, SIGHUP and NODE_OPTIONS, and is replaced after SIGKILL', async (t) => {
  if (skipsUnless(t, ...CHILDREN)) return
  const scene = new Scene(t)
  const body = `process.env.NODE_OPTIONS = '--require /no/such/hook.js'
    const write = () => put(engine, 'a', '1').then(({ revision }) => say(revision), sayFault)
    process.on('SIGINT', write)
    await write()
    process.stdin.resume()`
  const program = scene.program(body, { detached: true })
  const interrupt = () => process.kill(-program.process.pid, 'SIGINT') && program.line()
  t.is(await program.line(), '1')
  const child = childOf(program)
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.kill(child, signal)
  t.is(await interrupt(), '2')
  t.is(childOf(program), child)
  process.kill(child, 'SIGKILL')
  await endOf(child)
  // The program notices the exit before this write, while it is queued, or after it has been sent.
  const first = await interrupt()
  t.regex(first, /^3$|^STORE_UNAVAILABLE (not-sent|unknown) .* ended with SIGKILL/)
  t.is(await interrupt(), first === '3' ? '4' : '3')
})

test('a put that times out while the store opens reports "is still opening", not a disk problem', async (t) => {
  await refusal(
    t,
    put(new Scene(t).connect(), 'a', '1', 1),
    'STORE_UNAVAILABLE',
    /is still opening; (?!.*disk)/,
  )
})
