/**
 * examples/transfer.mjs, run as its users do.
 */

import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { startProgram } from '../support/child.ts'
import { errorOf, freePorts, local, startClient, startNode, temporaryFolder, until } from '../support/mesh.ts'

/** The example with the library of this test, and with its store at a port of its own. */
async function example(t: ExecutionContext) {
  const folder = temporaryFolder(t)
  const [program, kept, own] = [join(folder, 'transfer.mjs'), join(folder, 'kept'), join(folder, 'own')]
  const address = local((await freePorts(1))[0])
  const code = readFileSync('examples/transfer.mjs', 'utf8')
    .replace("'zmqnet'", JSON.stringify(new URL('../../src/index.js', import.meta.url).href))
    .replace("name: 'store',", `$& bind: '${address}', seeds: ['${address}'],`)
    .replace("name: 'user-*',", `$& bind: '127.0.0.1:0', seeds: ['${address}'],`)
  writeFileSync(program, code)
  mkdirSync(own)
  const start = (...words: string[]) => startProgram(t, process.execPath, [program, ...words], { cwd: own })
  return { folder, kept, own, start, address, mesh: { network: 'transfer', seeds: [address] } }
}

test('the transfer example uploads and downloads a file, rejects unsafe names and discards a failed upload', async (t) => {
  const { folder, kept, own, start, mesh } = await example(t)
  const bytes = randomBytes(3_000_001)
  writeFileSync(join(folder, 'größe 1.bin'), bytes)
  await start('serve', kept).until((out) => out.includes('keeps files'), 'greeting')
  t.like(await start('put', '../größe 1.bin').ended(), {
    code: 0,
    out: 'put ../größe 1.bin: 3000001 bytes\n',
  })
  t.like(await start('get', 'größe 1.bin').ended(), { code: 0, out: 'get größe 1.bin: 3000001 bytes\n' })
  t.true(readFileSync(join(own, 'größe 1.bin')).equals(bytes))

  const client = await startClient(t, 'store', mesh)
  for (const name of ['../transfer.mjs', 'a/b', 'a\\b', '..', '', 7]) {
    t.regex((await errorOf(t, client.stream('get', name).next())).message, /not a plain file name/)
    t.regex((await errorOf(t, client.call('put', name, { input: ['x'] }))).message, /not a plain file name/)
  }
  async function* broken() {
    yield Buffer.from('half')
    await until(() => readdirSync(kept).length === 2, 'a draft')
    throw new Error('the disk is gone')
  }
  await t.throwsAsync(client.call('put', 'größe 1.bin', { input: broken() }))
  await until(() => readdirSync(kept).length === 1, 'no draft')
  t.true(readFileSync(join(kept, 'größe 1.bin')).equals(bytes))
})

test('the transfer example leaves no partial file after a failed download', async (t) => {
  const { own, start, address, mesh } = await example(t)
  const store = await startNode(t, { ...mesh, name: 'store', bind: address })
  store.handle('get', async function* () {
    yield Buffer.from('half')
    await until(() => readdirSync(own).length === 1, 'a draft')
    throw new Error('the disk is gone')
  })
  const { code, err } = await start('get', 'file').ended()
  t.is(code, 1)
  t.regex(err, /the disk is gone/)
  t.deepEqual(readdirSync(own), [])
})
