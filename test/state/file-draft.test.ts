/** Each file that zmqnet replaces is on the disk, with its folder, before the change is confirmed. */

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { mock } from 'node:test'
import test from 'ava'
import { updateFile, writeBackup } from '../../src/cli/shared/files.ts'
import { addMqttUser } from '../../src/integrations/mqtt/auth/users-edit.ts'
import { FileDraft } from '../../src/state/file-draft.ts'
import { StateFolder } from '../../src/state/folder.ts'
import { temporaryFolder } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

const WRITERS = {
  'the authority file': (folder) => updateFile(join(folder, 'file'), () => 'new'),
  'a backup': (folder) => writeBackup(join(folder, 'file'), ['new']),
  'the MQTT users': (folder) => addMqttUser(join(folder, 'file'), { name: 'ann', password: 'a password' }),
  'a file of the state folder': (folder) => new StateFolder(folder).write('file', 'new'),
}

function recordSteps(t) {
  const { fsyncSync, renameSync } = fs
  const steps = []
  const mocks = [
    mock.method(fs, 'fsyncSync', (descriptor) => {
      steps.push(fs.fstatSync(descriptor).isDirectory() ? 'sync folder' : 'sync file')
      fsyncSync(descriptor)
    }),
    mock.method(fs, 'renameSync', (from, to) => {
      steps.push('rename')
      renameSync(from, to)
    }),
  ]
  syncBuiltinESMExports()
  t.teardown(() => {
    for (const each of mocks) each.mock.restore()
    syncBuiltinESMExports()
  })
  return steps
}

for (const [what, write] of Object.entries(WRITERS))
  test.serial(`a change of ${what} syncs the file, renames it, and syncs the folder`, async (t) => {
    if (skipsWithout(t, 'file modes')) return
    const folder = temporaryFolder(t)
    const steps = recordSteps(t)
    await write(folder)
    t.deepEqual(steps, ['sync file', 'rename', 'sync folder'])
    t.deepEqual(fs.readdirSync(folder), ['file'])
  })

test('the end of a committed draft leaves the lock of the next writer alone', (t) => {
  const path = join(temporaryFolder(t), 'file')
  const options = { tempPath: `${path}.new` }
  const first = new FileDraft(path, options)
  t.throws(() => new FileDraft(path, options), { code: 'EEXIST' })
  first.commit()
  const second = new FileDraft(path, options)
  first.end()
  t.true(fs.existsSync(options.tempPath))
  second.end()
  t.false(fs.existsSync(options.tempPath))
})
