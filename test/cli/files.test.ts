/**
 * Files that are replaced as a whole, on a real disk.
 */

import { chmod, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { isPublic, replaceFile, updateFile } from '../../src/cli/shared/files.ts'
import { skipsWithout, systemHas } from '../support/skip.ts'
import { makeFolder } from './processes.ts'

test('replaceFile keeps the file mode and leaves no temporary file', async (t) => {
  const folder = await makeFolder(t)
  const path = join(folder, 'peers.json')
  await writeFile(path, 'old')
  await chmod(path, 0o640)
  const { ino } = await stat(path)
  await replaceFile(path, 'new')
  t.is(await readFile(path, 'utf8'), 'new')
  const after = await stat(path)
  if (systemHas('file modes')) t.is(after.mode & 0o777, 0o640)
  t.not(after.ino, ino, 'who has the old one open still reads the old text')
  t.deepEqual(await readdir(folder), ['peers.json'])
})

test('isPublic is true only for a world-readable file', async (t) => {
  if (skipsWithout(t, 'file modes')) return
  const path = join(await makeFolder(t), 'alpha.invite')
  t.false(await isPublic(path))
  await writeFile(path, 'line')
  await chmod(path, 0o644)
  t.true(await isPublic(path))
  await chmod(path, 0o640)
  t.false(await isPublic(path))
})

test('replaceFile replaces the target of a symbolic link and keeps the link', async (t) => {
  if (skipsWithout(t, 'symlinks')) return
  const folder = await makeFolder(t)
  await writeFile(join(folder, 'real.json'), 'old')
  await symlink('real.json', join(folder, 'link.json'))
  await replaceFile(join(folder, 'link.json'), 'new')
  t.is(await readFile(join(folder, 'real.json'), 'utf8'), 'new')
  t.deepEqual((await readdir(folder)).sort(), ['link.json', 'real.json'])
})

test('replaceFile creates a missing file with mode 600, and throws CONFIG for a missing folder', async (t) => {
  const folder = await makeFolder(t)
  await replaceFile(join(folder, 'plant.authority'), 'text')
  t.is(await readFile(join(folder, 'plant.authority'), 'utf8'), 'text')
  if (systemHas('file modes'))
    t.is((await stat(join(folder, 'plant.authority'))).mode & 0o777, 0o600, 'only its owner can read it')
  const path = join(folder, 'none', 'plant.authority')
  const message = `${path} cannot be written: there is no such file or folder`
  await t.throwsAsync(replaceFile(path, 'text'), { message, code: 'CONFIG' })
  await t.throwsAsync(updateFile(path, String), { message, code: 'CONFIG' })
})

// Serial, because other tests block this process for longer than a command waits for the lock.
test.serial('concurrent updateFile calls on one file lose no update', async (t) => {
  const folder = await makeFolder(t)
  const path = join(folder, 'plant.authority')
  await Promise.all([...'abcdef'].map((letter) => updateFile(path, (text = '') => text + letter)))
  t.is([...(await readFile(path, 'utf8'))].sort().join(''), 'abcdef')
  t.deepEqual(await readdir(folder), ['plant.authority'])
})

test('updateFile rejects an unreadable file instead of treating it as missing', async (t) => {
  if (skipsWithout(t, 'symlinks')) return
  const path = join(await makeFolder(t), 'plant.authority')
  await symlink(path, path)
  await t.throwsAsync(
    updateFile(path, () => 'new'),
    { message: /cannot be read: ELOOP/ },
  )
})
