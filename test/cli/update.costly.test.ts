/** The bundled command loads some of its files late, and an update of the package renames them. */

import { cpSync, rmSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { startProgram } from '../support/child.ts'
import { local, portOf, startMesh, temporaryFolder } from '../support/mesh.ts'

test('a command that waits for stdin survives an update of its package', async (t) => {
  const folder = temporaryFolder(t)
  for (const part of ['bin', 'dist/command', 'package.json'])
    cpSync(part, join(folder, part), { recursive: true })
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'), 'junction')
  const { alpha, peers } = await startMesh(t, ['alpha'])
  alpha.handle('size', (body) => body.length)
  const words = ['call', 'size', '-', '--seed', local(portOf(peers, 'alpha'))]
  const command = startProgram(t, process.execPath, [join(folder, 'bin/zmqnet.js'), ...words], {
    stdio: 'pipe',
  })
  // No pipe holds this much, so the write ends only when the command reads.
  await new Promise((written) => command.process.stdin.write(`"${'x'.repeat(2_000_000)}`, written))
  rmSync(join(folder, 'dist'), { recursive: true })
  command.process.stdin.end('"')
  t.like(await command.ended(), { out: '2000000\n', code: 0 })
})
