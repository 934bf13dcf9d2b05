/**
 * The package as a user gets it: npm installs it into an empty folder outside the checkout, and the main job
 * runs there. npm takes the dependencies from its cache where it can.
 */

import { cpSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { hasEvent } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'
import { freePorts, local, peersOf, temporaryFolder } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'
import { INSTALL_DEADLINE_MS, run, tarball } from '../support/tarball.ts'

const NAMES = ['alpha', 'bravo', 'charlie']

const PROGRAM = `
const assert = require('node:assert')
for (const name of ['zmqnet', 'zmqnet/sim', 'zmqnet/http'])
  import(name).then((imported) => {
    for (const [key, value] of Object.entries(require(name))) assert.equal(imported[key], value)
  })
require('zmqnet').connect('alpha').then(async (client) => {
  console.log((await client.status()).name)
  await client.close()
})
`

/** A repository with the files as they are now, committed or not. */
async function gitUrl(t: ExecutionContext): Promise<string> {
  const folder = temporaryFolder(t)
  const filter = (path: string) => !['.git', 'node_modules', 'dist', 'coverage'].includes(basename(path))
  cpSync('.', folder, { recursive: true, filter })
  const settings = ['user.name=test', 'user.email=', 'commit.gpgsign=false'].flatMap((each) => ['-c', each])
  await run(folder, 'git', 'init')
  await run(folder, 'git', 'add', '.')
  await run(folder, 'git', ...settings, 'commit', '--message', 'Add all files')
  return `git+${pathToFileURL(folder)}`
}

for (const [source, make] of Object.entries({ 'a git URL': gitUrl, 'the tarball': tarball })) {
  test.serial(`after an install from ${source}, the command, the library and the metrics work`, async (t) => {
    if (make === gitUrl && skipsWithout(t, 'git')) return
    t.timeout(INSTALL_DEADLINE_MS)
    const cwd = temporaryFolder(t)
    writeFileSync(join(cwd, 'package.json'), '{}')
    await run(cwd, 'npm', 'install', await make(t))
    writeFileSync(join(cwd, 'peers.json'), JSON.stringify(await peersOf(NAMES)))
    const zmqnet = (...args: string[]) =>
      startProgram(t, join(cwd, 'node_modules/.bin/zmqnet'), args, { cwd })
    const ports = await freePorts(NAMES.length)
    const serve = async (name: string, index: number): Promise<void> => {
      const node = zmqnet('-p', 'peers.json', 'serve', '-n', name, '--json', '--http', local(ports[index]))
      for (const peer of NAMES.filter((other) => other !== name))
        for (const event of ['peer:alive', 'link:up'])
          await node.until(hasEvent(event, peer), `${event} ${peer}`)
    }
    await Promise.all(NAMES.map(serve))
    const { code, out, err } = await zmqnet('send', '-n', 'bravo', 'text').ended()
    t.deepEqual({ code, err }, { code: 0, err: '' })
    t.regex(out, /^bravo passed it on to 2 of 2 peers/)
    t.regex(await (await fetch(`http://${local(ports[0])}/metrics`)).text(), /^zmqnet_peers/m)
    const program = startProgram(t, process.execPath, ['-e', PROGRAM], { cwd })
    t.like(await program.ended(), { code: 0, out: 'alpha\n', err: '' })
  })
}
