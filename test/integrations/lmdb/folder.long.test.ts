/**
 * The embedded engine meets folders and disks that it cannot use, says why, and goes on when they are cured.
 */

import * as fs from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import test from 'ava'
import { get, LMDB, put, refusal, Scene, skipsUnless } from './scene.ts'

const MOUNT = ['unshare', '-m', 'mount', '-t', 'tmpfs', 'none', '/mnt']
const contents = (dir) => fs.readdirSync(dir).map((name) => [name, fs.readFileSync(join(dir, name), 'hex')])

test('a store path that is a file gives STORE_FAILED; once it is removed, a 0700 folder is created', async (t) => {
  const scene = new Scene(t)
  fs.writeFileSync(scene.dir, 'mine')
  const engine = scene.connect()
  await refusal(t, put(engine, 'a', '1'), 'STORE_FAILED', /is a file; choose a folder/)
  fs.rmSync(scene.dir)
  await put(engine, 'a', '1')
  const modes = [scene.dir, scene.file()].map((path) => fs.statSync(path).mode & 0o777)
  t.deepEqual(modes, [0o700, 0o600])
})

test("a folder with another program's data or a newer format gives STORE_FAILED and is not modified", async (t) => {
  const scene = new Scene(t)
  const foreign = `require(${JSON.stringify(LMDB)}).open(process.argv[1], { noSubdir: false }).putSync('a', 1)`
  await scene.start([process.execPath, '-e', foreign, scene.dir]).ended()
  const engine = scene.connect()
  const check = async (message) => {
    const before = contents(scene.dir)
    await refusal(t, put(engine, 'a', '1'), 'STORE_FAILED', message)
    t.deepEqual(contents(scene.dir), before)
  }
  await check(/data of another program/)
  fs.writeFileSync(scene.file('zmqnet-format'), '2\n')
  await check(/has format 2.*update zmqnet/)
})

test('without the package lmdb, STORE_FAILED names the npm install command', async (t) => {
  const scene = new Scene(t)
  for (const part of ['errors.js', 'base', 'state', 'integrations/lmdb', 'integrations/request-batcher.js'])
    fs.cpSync(new URL(`../../../src/${part}`, import.meta.url), join(scene.root, part), { recursive: true })
  for (const part of ['core', 'node', 'stderr.js'])
    fs.symlinkSync(fileURLToPath(new URL(`../../../src/${part}`, import.meta.url)), join(scene.root, part))
  fs.writeFileSync(join(scene.root, 'package.json'), '{ "type": "module" }')
  const { lmdbStore } = await import(pathToFileURL(join(scene.root, 'integrations/lmdb/engine.js')).href)
  const engine = lmdbStore(scene.dir).connect('test')
  t.teardown(() => engine.close())
  const { optionalDependencies } = JSON.parse(fs.readFileSync('package.json', 'utf8'))
  await refusal(
    t,
    get(engine, 'a'),
    'STORE_FAILED',
    new RegExp(`npm install lmdb@${optionalDependencies.lmdb} --include=optional`),
  )
  t.false(fs.existsSync(scene.dir))
  fs.symlinkSync(join(LMDB, '../../..'), join(scene.root, 'node_modules'))
  t.true((await put(engine, 'a', '1')).ok)
})

test('on a full disk, writes fail with STORE_FAILED, and no data is lost or becomes unreadable', async (t) => {
  if (skipsUnless(t, ...MOUNT)) return
  const scene = new Scene(t)
  const mount = await scene.smallDisk('size=2m')
  const engine = scene.connect()
  const value = 'v'.repeat(100_000)
  let count = 0
  const fill = async () => {
    for (; ; count++) await put(engine, `${count}`, value)
  }
  await refusal(t, fill(), 'STORE_FAILED', /is full; free some space/)
  const other = scene.connect()
  t.is(await get(other, `${count - 1}`), value)
  t.is(await get(engine, `${count}`), undefined)
  await mount('size=8m')
  t.like(await put(engine, 'more', value), { ok: true, revision: count + 1 })
  for (let index = 0; index < count; index++) t.is(await get(other, `${index}`), value)
})

test('creating a store on a full disk, or opening one on a read-only disk, fails with STORE_FAILED', async (t) => {
  if (skipsUnless(t, ...MOUNT)) return
  const scene = new Scene(t)
  const mount = await scene.smallDisk('size=12k')
  const engine = scene.connect()
  await refusal(t, put(engine, 'a', '1'), 'STORE_FAILED', /is full/)
  await mount('size=2m')
  await scene.fill({ a: '1' })
  await mount('ro')
  await refusal(t, put(engine, 'a', '2'), 'STORE_FAILED', /is read-only; mount it/)
  await mount('rw')
  t.is(await get(engine, 'a'), '1')
})

test('a put without write permission on the data file fails with STORE_FAILED and "not-sent"', async (t) => {
  // In a namespace of its own, root has only the rights of an owner.
  const prefix = process.getuid() === 0 ? ['unshare', '-U'] : ['env']
  if (skipsUnless(t, ...prefix, 'true')) return
  const scene = new Scene(t)
  await scene.fill({ a: '1' })
  fs.chmodSync(scene.file(), 0o400)
  const program = scene.program(`await put(engine, 'a', '2').catch(sayFault)`, { prefix })
  t.regex(await program.line(), /^STORE_FAILED not-sent this user may not write to/)
})

test('writes fail with STORE_FAILED while the folder is moved or replaced, and the original reopens', async (t) => {
  const [scene, other] = [new Scene(t), new Scene(t)]
  const engine = scene.connect()
  await Promise.all([put(engine, 'a', '1'), other.fill({ a: 'x', b: 'x', c: 'x' })])
  const [old, away] = [join(scene.root, 'old'), join(scene.root, 'away')]
  fs.cpSync(scene.dir, old, { recursive: true })
  await put(engine, 'a', '2')
  fs.renameSync(scene.dir, away)
  const check = () => refusal(t, put(engine, 'a', '3'), 'STORE_FAILED', /was deleted or replaced/)
  await check()
  await check()
  t.false(fs.existsSync(scene.dir))
  for (const replacement of [old, other.dir]) {
    fs.renameSync(replacement, scene.dir)
    await check()
    fs.rmSync(scene.dir, { recursive: true })
  }
  fs.renameSync(away, scene.dir)
  t.is(await get(engine, 'a'), '2')
})
