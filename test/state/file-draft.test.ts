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
  test.serial(`writing ${what} syncs the file, renames it, and syncs the folder`, async (t) => {
    if (skipsWithout(t, 'file modes')) return
    const folder = temporaryFolder(t)
    const steps = recordSteps(t)
    await write(folder)
    t.deepEqual(steps, ['sync file', 'rename', 'sync folder'])
    t.deepEqual(fs.readdirSync(folder), ['file'])
  })

test("end() on a committed FileDraft does not delete the next writer's temporary file", (t) => {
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

/** Replaces functions of node:fs, and returns the warnings. */
function withFs(t, functions) {
  const warnings = []
  const mocks = Object.entries(functions).map(([name, fake]) => mock.method(fs, name, fake))
  mocks.push(mock.method(process, 'emitWarning', (text) => warnings.push(text)))
  syncBuiltinESMExports()
  t.teardown(() => {
    for (const each of mocks) each.mock.restore()
    syncBuiltinESMExports()
  })
  return warnings
}

const failWith = (code) => () => {
  throw Object.assign(new Error(code), { code })
}
const { statSync, fsyncSync } = fs
const ofService = (...args) => Object.assign(statSync(...args), { uid: 4711, gid: 4712 })
const DENIED = failWith('ERR_ACCESS_DENIED')
const failFolder = (descriptor) =>
  fs.fstatSync(descriptor).isDirectory() ? failWith('EIO')() : fsyncSync(descriptor)

for (const [what, when, functions, before, after, warning = /^$/] of [
  ['the MQTT users', 'of a group', {}, 0o640, 0o640],
  ['the MQTT users', 'that all can read', {}, 0o644, 0o640, /mode 640, so it is no longer open to all/],
  ['the MQTT users', 'under the permission model', { fsyncSync: DENIED, fchmodSync: DENIED }, 0o640, 0o640],
  [
    'the authority file',
    'of another group',
    { statSync: ofService, fchownSync: failWith('EPERM') },
    0o660,
    0o600,
    /could not keep its owner 4711/,
  ],
  ...[
    ['the authority file', 0o644],
    ['the MQTT users', 0o600],
  ].map(([what, after]) => [
    what,
    'of another group, which all can read,',
    { statSync: ofService, fchownSync: failWith('EPERM') },
    0o664,
    after,
    /could not keep its owner 4711/,
  ]),
  [
    'the authority file',
    'whose folder cannot be synced',
    { fsyncSync: failFolder },
    0o600,
    0o600,
    /may undo/,
  ],
  ['a backup', 'that all can read', {}, 0o644, 0o600],
])
  test.serial(`rewriting ${what} ${when} results in file mode ${after.toString(8)}`, async (t) => {
    if (skipsWithout(t, 'file modes')) return
    const folder = temporaryFolder(t)
    fs.writeFileSync(join(folder, 'file'), '')
    fs.chmodSync(join(folder, 'file'), before)
    const warnings = withFs(t, functions)
    await WRITERS[what](folder)
    const { mode, size } = statSync(join(folder, 'file'))
    t.deepEqual([mode & 0o777, size > 0], [after, true])
    t.regex(warnings.filter((text) => text.includes(folder)).join(), warning)
  })

test.serial('rewriting the authority file keeps its group and its owner', async (t) => {
  if (skipsWithout(t, 'file modes')) return
  const [folder, ids] = [temporaryFolder(t), []]
  fs.writeFileSync(join(folder, 'file'), '')
  withFs(t, { statSync: ofService, fchownSync: (_, ...given) => ids.push(...given) })
  await WRITERS['the authority file'](folder)
  t.deepEqual(ids, [-1, 4712, 4711, -1])
})
