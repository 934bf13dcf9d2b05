/** How a tree of processes ends without process groups. Off Windows, a script stands in for taskkill. */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { ProcessGroup } from '../../src/integrations/process-group.ts'
import { probe, startProgram } from '../support/child.ts'
import { temporaryFolder } from '../support/mesh.ts'
import { skip } from '../support/skip.ts'

const IS_WINDOWS = process.platform === 'win32'

/** The grandchild shares stdout, so `ended` resolves only when both processes have ended. */
async function tree(t: ExecutionContext) {
  const grandchild = 'console.log(process.pid); setTimeout(() => {}, 60_000)'
  const code = `require('node:child_process').spawn(process.execPath, ['-e', '${grandchild}'],
    { stdio: 'inherit', detached: true }); setTimeout(() => {}, 60_000)`
  const running = startProgram(t, process.execPath, ['-e', code])
  const pid = Number(await running.line())
  if (IS_WINDOWS) return { running, group: new ProcessGroup(running.process) }
  const taskkill = join(temporaryFolder(t), 'taskkill')
  const script = `#!/bin/sh\n[ "$*" = "/T /F /PID ${running.process.pid}" ] && kill -9 ${pid} "$4"\n`
  writeFileSync(taskkill, script, { mode: 0o755 })
  return { running, group: new ProcessGroup(running.process, taskkill) }
}

/** That of Wine 8 refuses /T. Others exit with 128, because no process has this id. */
function lacksTaskkill(t: ExecutionContext): boolean {
  if (!IS_WINDOWS) return false
  return probe('taskkill', ['/T', '/PID', '2000000001']).code !== 128 && skip(t, 'taskkill has no /T')
}

test('without POSIX process groups, ProcessGroup.signal ends the whole tree with one run of taskkill', async (t) => {
  if (lacksTaskkill(t)) return
  const { running, group } = await tree(t)
  t.deepEqual([group.signal(0), group.treeKill], [true, undefined])
  t.true(group.signal('SIGTERM'))
  const { treeKill } = group
  group.signal('SIGKILL')
  t.is(group.treeKill, treeKill)
  await Promise.all([treeKill, running.ended()])
  t.false(group.signal(0))
})

test('without POSIX process groups, ProcessGroup.killSync ends the whole process tree', async (t) => {
  if (lacksTaskkill(t)) return
  const { running, group } = await tree(t)
  group.killSync()
  t.not((await running.ended()).code, 0)
})

test('if taskkill is missing, ProcessGroup still kills the command itself', async (t) => {
  for (const end of [(group) => group.signal('SIGTERM'), (group) => group.killSync()]) {
    const running = startProgram(t, process.execPath, ['-e', 'process.stdin.resume()'])
    end(new ProcessGroup(running.process, join(temporaryFolder(t), 'missing')))
    t.is((await running.ended()).signal, 'SIGKILL')
  }
})

test('ProcessGroup does not run taskkill for a command that has already exited', async (t) => {
  const { process: child } = startProgram(t, process.execPath, ['-e', ''])
  await once(child, 'exit')
  const group = new ProcessGroup(child, join(temporaryFolder(t), 'missing'))
  t.deepEqual([group.signal('SIGKILL'), group.treeKill], [false, undefined])
})
