/** Each block of the tutorial, in its order and word for word, from the tarball and on two machines. */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'
import { type Running, runOk } from '../support/child.ts'
import { Namespaces } from '../support/namespaces.ts'
import { nameOf, Reader, signalAll, workersOf } from '../support/reader.ts'
import { skip } from '../support/skip.ts'

const PAGE = 'docs/start/tutorial.md'
const [FIRST, SECOND] = ['10.0.0.1', '10.0.0.2']
const DEADLINE_MS = 240_000

function pressCtrlC(running: Running) {
  signalAll(running, 'SIGINT')
  return running.ended()
}

/** It runs outside the namespaces, because npm may need its registry. The second machine shares the result. */
async function install(reader: Reader): Promise<void> {
  const home = reader.path(FIRST)
  const env = {
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
  }
  const options = { env, deadlineMs: DEADLINE_MS }
  // Without scripts, because other tests are using the build.
  await runOk('npm', ['pack', '--ignore-scripts', '--pack-destination', home], { ...options, cwd: '.' })
  await runOk('bash', ['-ec', reader.next('sh')], { ...options, cwd: home })
  mkdirSync(reader.path(SECOND, 'farm'))
  symlinkSync(reader.path(FIRST, 'farm/node_modules'), reader.path(SECOND, 'farm/node_modules'))
}

/** Steps 2 and 3. */
async function shareAndKill(t: ExecutionContext, reader: Reader): Promise<void> {
  writeFileSync(reader.path(FIRST, 'farm/worker.mjs'), reader.next('js'))
  const command = reader.next('sh')
  const [one, two] = [reader.start(FIRST, command), reader.start(FIRST, command)]
  await reader.sees(one)
  const [survivor, victim] = await Promise.all([nameOf(one), nameOf(two)])
  writeFileSync(reader.path(FIRST, 'farm/caller.mjs'), reader.next('js'))
  const caller = reader.start(FIRST)
  await reader.sees(caller)
  t.deepEqual(await workersOf(t, caller), [survivor, victim].sort())

  const again = reader.start(FIRST)
  await again.until((out) => out.includes(victim), 'first results')
  t.is((await pressCtrlC(two)).signal, 'SIGINT')
  await workersOf(t, again)
  const services = await reader.run(FIRST)
  await reader.sees(services)
  t.true(services.out.includes(survivor))
  await pressCtrlC(one)
}

/** Step 6: what a browser gets from the address in the page. */
async function openDashboard(t: ExecutionContext, reader: Reader, workers: readonly string[]): Promise<void> {
  const [, url] = /<(http:.*?)>/.exec(readFileSync(PAGE, 'utf8')) ?? []
  const get = (path: string) =>
    reader.run(FIRST, `node -e 'fetch("${url}${path}").then((got) => got.text()).then(console.log)'`)
  const [page, data] = await Promise.all([get('/'), get('/mesh.json')])
  t.regex(page.out, /^<!doctype html>/i)
  const { members } = JSON.parse(data.out) as { members: { name: string; handles: string[] }[] }
  const listed = members.filter(({ handles }) => handles.includes('square')).map(({ name }) => name)
  t.deepEqual(listed.sort(), [...workers].sort())
}

test('every step of the tutorial works, from installing the tarball to a secure mesh on two machines', async (t) => {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined && skip(t, obstacle)) return
  t.timeout(DEADLINE_MS)
  const reader = new Reader(t, PAGE, [FIRST, SECOND])
  await install(reader)
  await shareAndKill(t, reader)

  // 4. Encrypt the farm
  await reader.run(FIRST)
  const hub = reader.start(FIRST)
  await reader.sees(hub)
  const logged = (text: string) => hub.untilErr((err) => err.includes(text), text)
  const joined = async (worker: Running): Promise<string> => {
    const name = await nameOf(worker)
    await logged(`peer ${name} is alive`)
    return name
  }
  const near = reader.start(FIRST)
  const nearName = await joined(near)
  await reader.sees(await reader.run(FIRST))

  // 5. Add a second machine
  await reader.run(FIRST)
  const far = reader.start(SECOND)
  const farName = await joined(far)
  await reader.sees(hub)

  // 6. Watch the dashboard
  t.deepEqual(await workersOf(t, reader.start(FIRST)), [nearName, farName].sort())
  await openDashboard(t, reader, [nearName, farName])

  // 7. Stop a worker gracefully
  const program = reader.path(FIRST, 'farm/worker.mjs')
  writeFileSync(program, readFileSync(program, 'utf8').replace(/^const worker = .*\n/m, reader.next('js')))
  await pressCtrlC(near)
  const graceful = reader.start(FIRST)
  const name = await joined(graceful)
  const caller = reader.start(FIRST)
  await caller.until((out) => out.includes(name), 'first results')
  t.like(await pressCtrlC(graceful), { code: 130, err: '' })
  await logged(`peer ${name} has left`)
  await reader.sees(hub)
  t.deepEqual(await workersOf(t, caller), [name, farName].sort())

  await Promise.all([pressCtrlC(hub), pressCtrlC(far)])
  t.deepEqual(reader.unread, [])
})
