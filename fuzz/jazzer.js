/** Installs Jazzer.js in fuzz/node_modules, and finds out how to start it on this machine. */

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const HERE = import.meta.dirname
const MODULES = join(HERE, 'node_modules', '@jazzer.js')
const OLD_GLIBC = `Jazzer.js needs glibc 2.38 or later, or a copy of it in FUZZ_SYSROOT. On Linux for x64:
  micromamba create -y -p /tmp/sysroot -c conda-forge sysroot_linux-64=2.39 libstdcxx
  npm run fuzz -- --sysroot /tmp/sysroot    # or set FUZZ_SYSROOT`

/** Returns the program and the arguments that start Jazzer.js. Throws if it cannot run. */
export function prepareJazzer(sysroot) {
  install()
  const [program, ...args] = sysroot === undefined ? [process.execPath] : nodeInside(sysroot)
  const probe = spawnSync(program, [...args, '-e', 'require(process.argv[1])', join(MODULES, 'fuzzer')], {
    encoding: 'utf8',
  })
  if (probe.status === 0) return [program, ...args, join(MODULES, 'core', 'dist', 'cli.js')]
  const reason = probe.error?.message ?? probe.stderr
  throw new Error(/GLIBC/.test(reason) ? OLD_GLIBC : `Jazzer.js cannot be loaded:\n${reason}`)
}

function nodeInside(sysroot) {
  const libraries = join(sysroot, 'x86_64-conda-linux-gnu', 'sysroot', 'lib64')
  const loader = join(libraries, 'ld-linux-x86-64.so.2')
  if (!existsSync(loader)) throw new Error(`${loader} does not exist. ${OLD_GLIBC}`)
  return [loader, '--library-path', `${libraries}:${join(sysroot, 'lib')}`, process.execPath]
}

function install() {
  const read = (path) => (existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {})
  const wanted = read(join(HERE, 'package.json')).dependencies['@jazzer.js/core']
  if (read(join(MODULES, 'core', 'package.json')).version === wanted) return
  console.error('Installing Jazzer.js (npm install in fuzz/)')
  const args = 'install --no-package-lock --ignore-scripts --no-audit --no-fund --loglevel=error'.split(' ')
  const options = { cwd: HERE, stdio: ['ignore', 'ignore', 'inherit'], shell: process.platform === 'win32' }
  if (spawnSync('npm', args, options).status !== 0) throw new Error('npm install failed in fuzz/')
}
