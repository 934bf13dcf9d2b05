/** Where the state folder is, and what is written into it. */

import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { StateFolder } from '../../src/state/folder.ts'
import { locateState } from '../../src/state/location.ts'
import { folderFor } from '../support/secure-mesh.ts'
import { systemHas } from '../support/skip.ts'

test("locateState prefers the option, then environment variables, then the platform's default folder", (t) => {
  const at = (env: Record<string, string>, platform: NodeJS.Platform = 'linux', home = '/u') =>
    locateState(undefined, env, { platform, home: () => home }).path
  const env = { ZMQNET_STATE_DIR: '"/b"', STATE_DIRECTORY: '/c:/d', XDG_STATE_HOME: '/e' }
  t.deepEqual(locateState('/a', env), { path: resolve('/a'), isNamed: true })
  t.is(at(env), '/b')
  t.is(at({ ...env, ZMQNET_STATE_DIR: '' }), '/c')
  t.is(at({ XDG_STATE_HOME: '/e' }), '/e/zmqnet')
  t.is(at({ XDG_STATE_HOME: 'relative' }), '/u/.local/state/zmqnet')
  t.is(at({}, 'darwin'), '/u/Library/Application Support/zmqnet')
  t.is(at({ LOCALAPPDATA: 'D:\\local' }, 'win32'), 'D:\\local\\zmqnet')
  t.is(at({}, 'win32', 'C:\\Users\\u'), 'C:\\Users\\u\\AppData\\Local\\zmqnet')
  t.is(at({}, 'linux', ''), undefined)
})

test('StateFolder creates its folder on the first write, accessible only to the owner', (t) => {
  const root = folderFor(t)
  const folder = new StateFolder(root).child('plant').ofNode('alpha')
  t.deepEqual([folder.list(), folder.read('a'), readdirSync(root)], [[], undefined, []])
  folder.write('a', 'one')
  folder.write('a', 'two')
  t.deepEqual([readdirSync(join(root, 'plant/nodes/alpha')), folder.read('a')], [['a'], 'two'])
  if (systemHas('file modes'))
    t.is((statSync(folder.path).mode | statSync(join(folder.path, 'a')).mode) & 0o077, 0)
})

test('StateFolder.child escapes names that are unsafe as folder names, such as .. and con', (t) => {
  const paths = ['..', '.', 'web.', 'web.1', 'con', 'nul.x'].map(
    (name) => new StateFolder('s').child(name).path,
  )
  const names = ['%2e%2e', '%2e', 'web%2e', 'web.1', '%63on', '%6eul.x']
  t.deepEqual(
    paths,
    names.map((name) => join('s', name)),
  )
})
