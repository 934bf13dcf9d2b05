/** The files for pm2 in examples/deploy. pm2 does not run here: the test starts and stops as it does. */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { DEFAULT_DRAIN_MS } from '../../src/config/duration.ts'
import { Authority } from '../../src/index.ts'
import { startProgram } from '../support/child.ts'
import { freePorts, HANGS_MS, local, signal, startNode, temporaryFolder } from '../support/mesh.ts'

/** A package with these files, in which zmqnet is installed. */
function packageWith(t: ExecutionContext, files: Readonly<Record<string, string>>): string {
  const folder = temporaryFolder(t)
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(resolve('.'), join(folder, 'node_modules/zmqnet'))
  for (const [name, text] of Object.entries({ 'package.json': '{}', ...files }))
    writeFileSync(join(folder, name), text)
  return folder
}

test('the pm2 example worker sends "ready", and finishes its running call after SIGINT', async (t) => {
  const [app] = JSON.parse(readFileSync('examples/deploy/pm2.json', 'utf8')).apps
  const program = readFileSync(join('examples/deploy', app.script), 'utf8')
  const address = local((await freePorts(1))[0])
  const authority = Authority.create('farm')
  const invite = authority.invite('caller', { address }).line
  // The handler waits for this test, which lets it go when the signal has arrived.
  const held = program
    .replace('createNode({', `createNode({ bind: '${local(0)}',`)
    .replace('number ** 2', "(await node.call('hold', number)) ** 2")
    .concat("process.once('SIGINT', () => setImmediate(console.log, 'closing'))")
  const cwd = packageWith(t, { [app.script]: held, 'pm2.invite': authority.invite('pm2-*').line })
  t.true(app.wait_ready)
  t.true(app.kill_timeout > DEFAULT_DRAIN_MS)

  const caller = await startNode(t, { name: 'caller', invite, bind: address })
  const [begun, release] = [signal(), signal()]
  caller.handle('hold', (number) => {
    begun.resolve()
    return number === 3 ? release.promise.then(() => number) : number
  })
  const launch = async () => {
    const instance = startProgram(t, process.execPath, [app.script], {
      cwd,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    await instance.message('ready')
    return instance
  }
  const square = (number: number) => caller.call('square', number, { wait: HANGS_MS, deadline: HANGS_MS })
  const old = await launch()
  const open = square(3).catch(String)
  await Promise.race([begun.promise, open])
  await launch()
  old.kill('SIGINT')
  await old.until((out) => out.includes('closing'), 'close')
  // The old one stays for its open call, while the new one works.
  for (let count = 0; count < 20; count++) t.is(await square(4), 16)
  release.resolve()
  t.is(await open, 9)
  t.is((await old.ended()).code, 0)
})
