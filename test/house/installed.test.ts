/** When `npm start` and `npm test` install again, and when they leave node_modules alone. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { temporaryFolder } from '../support/mesh.ts'

const LINUX = { platform: 'linux', arch: 'x64' }
const binaryFor = (os) => ({ version: '1', dev: true, optional: true, os: [os], cpu: ['x64'] })
const LOCKED = {
  'node_modules/library': { version: '1', integrity: 'a' },
  'node_modules/compiler': { version: '1', dev: true },
  'node_modules/compiler-linux': binaryFor('linux'),
  'node_modules/compiler-win32': binaryFor('win32'),
}

/** A checkout in which npm has installed these packages. */
async function checkoutWith(t, names, changes = {}) {
  const { isInstalled } = await import(pathToFileURL('scripts/installed.js').href)
  const root = temporaryFolder(t)
  const write = (path, packages) => writeFileSync(join(root, path), JSON.stringify({ packages }))
  const paths = names.map((name) => `node_modules/${name}`)
  for (const path of paths) {
    mkdirSync(join(root, path), { recursive: true })
    write(`${path}/package.json`)
  }
  write('node_modules/.package-lock.json', Object.fromEntries(paths.map((path) => [path, LOCKED[path]])))
  write('package-lock.json', { '': {}, ...LOCKED, ...changes })
  const serves = (system = LINUX) => ['product', 'tools'].filter((needs) => isInstalled(root, needs, system))
  return { root, serves }
}

const ALL = ['library', 'compiler', 'compiler-linux']

test('isInstalled() accepts a complete npm ci, for both the product and the build tools', async (t) => {
  t.deepEqual((await checkoutWith(t, ALL)).serves(), ['product', 'tools'])
})

test("isInstalled() accepts the product but not the tools if this platform's dev packages are missing", async (t) => {
  t.deepEqual((await checkoutWith(t, ['library'])).serves(), ['product'])
  t.deepEqual((await checkoutWith(t, ALL)).serves({ platform: 'win32', arch: 'x64' }), ['product'])
})

test('isInstalled() is false after a lock file change, a deleted package or an interrupted install', async (t) => {
  const newer = { 'node_modules/library': { version: '2', integrity: 'b' } }
  t.deepEqual((await checkoutWith(t, ALL, newer)).serves(), [])
  for (const path of ['library', '.package-lock.json']) {
    const { root, serves } = await checkoutWith(t, ALL)
    rmSync(join(root, 'node_modules', path), { recursive: true })
    t.deepEqual(serves(), [])
  }
})
