/**
 * Sets up another system in a folder: the built package, the binaries of its dependencies for that system,
 * and the script `emulated-node`, which starts the Node.js of that system. Node.js is downloaded once, into
 * the user's cache. Nothing is installed on this machine.
 */

import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { probe, runOk } from '../support/child.ts'

interface System {
  /** In the terms of npm. */
  readonly os: string
  readonly cpu: string
  readonly emulator?: string
  /** The npm package with the binary of another runtime, and its command within that package. */
  readonly runtime?: { readonly spec: string; readonly command: string }
}

/** The names of the ARM systems are those of Debian. */
export const SYSTEMS: Record<string, System> = {
  windows: { os: 'win32', cpu: 'x64', emulator: 'wine' },
  arm64: { os: 'linux', cpu: 'arm64', emulator: 'qemu-aarch64' },
  armhf: { os: 'linux', cpu: 'arm', emulator: 'qemu-arm' },
  bun: { os: 'linux', cpu: 'x64', runtime: { spec: '@oven/bun-linux-x64@1.5.0', command: 'bin/bun' } },
  deno: { os: 'linux', cpu: 'x64', runtime: { spec: '@deno/linux-x64-glibc@2.9.6', command: 'deno run -A' } },
}

export const CHECKOUT = fileURLToPath(new URL('../../..', import.meta.url))
export const EMULATED_NODE = 'emulated-node'

/**
 * Stands before a command to give it a network with only loopback. The PID namespace ends all that the
 * command leaves behind, such as the server of Wine. The shell stays as its first process, to reap orphans.
 */
export const ISOLATED = [
  ...['unshare', '--net', '--pid', '--kill-child', '--mount-proc'],
  ...(process.getuid?.() === 0 ? [] : ['--map-root-user']),
  ...['sh', '-c', 'PATH="$PATH:/usr/sbin" ip link set lo up && "$@"; exit', 'sh'],
]

const CACHE = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'zmqnet-other-systems')
/** A download may need the certificates that child.ts leaves out. */
const SETUP = { deadlineMs: 300_000, env: { NODE_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS } }

/** Rejects with what this machine lacks. */
export async function setUp(name: string, folder: string): Promise<void> {
  const system = SYSTEMS[name]
  if (process.platform !== 'linux' || process.arch !== 'x64') throw new Error('it needs Linux on x64')
  const trial = probe('true', [], { prefix: ISOLATED })
  if (trial.code !== 0) throw new Error(`it needs unshare, ip, and root or user namespaces. ${trial.err}`)
  if (system.emulator)
    need(system.emulator, name === 'windows' ? 'the packages wine and wine64' : 'the package qemu-user')
  if (name === 'windows') await setUpWine(folder, await cached(name, downloadWindowsNode))
  else if (system.runtime) await setUpRuntime(folder, system.runtime)
  else setUpQemu(folder, system, await cached(name, (target) => downloadDebianNode(name, target)))
  await installPackage(folder, system)
}

function need(program: string, cure: string): void {
  if (probe(program, ['--version']).code !== 0) throw new Error(`${program} is missing; install ${cure}`)
}

/** Gives a folder of the cache. It gets its name last, so that an interrupted download is done again. */
async function cached(name: string, download: (target: string) => Promise<void>): Promise<string> {
  const folder = join(CACHE, name)
  if (existsSync(folder)) return folder
  mkdirSync(CACHE, { recursive: true })
  const partial = mkdtempSync(`${folder}-`)
  try {
    await download(join(partial, name))
    renameSync(join(partial, name), folder)
  } finally {
    rmSync(partial, { recursive: true, force: true })
  }
  return folder
}

async function downloadWindowsNode(target: string): Promise<void> {
  need('micromamba', 'it, to get Node.js for Windows from conda-forge')
  const source = ['--override-channels', '--channel', 'conda-forge', '--platform', 'win-64']
  await runOk('micromamba', ['create', '--yes', '--prefix', target, ...source, 'nodejs=22'], SETUP)
}

/** Unpacks Node.js 20 of Debian 13 with its libraries, from this machine's mirror. apt gets its own state. */
async function downloadDebianNode(architecture: string, target: string): Promise<void> {
  const [mirror] = probe('apt-get', ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian']).out.split(
    '\n',
  )
  if (!mirror) throw new Error('apt knows no mirror of Debian; on Debian, run "apt-get update"')
  const state = `${target}-apt`
  for (const part of ['lists/partial', 'archives/partial']) mkdirSync(join(state, part), { recursive: true })
  writeFileSync(join(state, 'status'), '')
  const keyring = '/usr/share/keyrings/debian-archive-keyring.gpg'
  writeFileSync(join(state, 'sources.list'), `deb [signed-by=${keyring}] ${mirror} trixie main\n`)
  const options = [
    `APT::Architecture=${architecture}`,
    `APT::Architectures=${architecture}`,
    `Dir::Cache=${state}`,
    `Dir::State::Lists=${state}/lists`,
    `Dir::State::status=${state}/status`,
    `Dir::Etc::SourceList=${state}/sources.list`,
    'Dir::Etc::SourceParts=-',
    'Acquire::Languages=none',
  ].flatMap((option) => ['--option', option])
  await runOk('apt-get', [...options, 'update', '--error-on=any'], SETUP)
  const install = ['install', '--yes', '--download-only', '--no-install-recommends', 'nodejs']
  await runOk('apt-get', [...options, ...install], SETUP)
  for (const file of readdirSync(join(state, 'archives')).filter((each) => each.endsWith('.deb')))
    await runOk('dpkg-deb', ['--extract', join(state, 'archives', file), target], SETUP)
  symlinkSync('usr/lib', join(target, 'lib'))
}

/** Each run has its own prefix, because the server of a prefix makes all sockets, in its own namespace. */
async function setUpWine(folder: string, node: string): Promise<void> {
  const variables = `export WINEPREFIX=${quoted(join(folder, 'wine'))}
export WINEPATH=${quoted(`Z:${node}`.replaceAll('/', '\\'))}
export WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe=' LC_ALL=C.UTF-8 DISPLAY=`
  const boot = `${variables}\nwine winecfg -v win10 && wineserver --wait`
  await runOk('sh', ['-c', boot], { ...SETUP, prefix: ISOLATED, env: { TMPDIR: folder } })
  // Under Wine, Node.js cannot write to a pipe of Linux. With exec, signals reach it and not the shell.
  writeLauncher(
    folder,
    `${variables}
output=$(mktemp)
wineserver --persistent </dev/null >/dev/null 2>&1
tail --follow --lines=+1 --sleep-interval=0.1 --pid=$$ "$output" &
exec wine ${quoted(join(node, 'node.exe'))} "$@" </dev/null >>"$output" 2>&1`,
  )
}

/** Child processes are started by `process.execPath`, so they run under qemu too, without binfmt_misc. */
function setUpQemu(folder: string, { emulator }: System, root: string): void {
  const preload = join(folder, 'exec-path.cjs')
  writeFileSync(preload, `process.execPath = ${JSON.stringify(join(folder, EMULATED_NODE))}\n`)
  const command = [emulator, '-L', root, join(root, 'usr/bin/node'), '--require', preload]
  writeLauncher(folder, `exec ${command.map(quoted).join(' ')} "$@"`)
}

async function setUpRuntime(folder: string, { spec, command }: System['runtime']): Promise<void> {
  const root = await cached(spec.replace('/', '-'), async (target) => {
    await runOk('npm', ['install', '--prefix', target, '--ignore-scripts', '--no-audit', spec], SETUP)
  })
  const path = join(root, 'node_modules', spec.replace(/@[\d.]+$/, ''))
  chmodSync(join(path, command.split(' ')[0]), 0o755)
  writeLauncher(folder, `DENO_NO_UPDATE_CHECK=1 exec ${quoted(path)}/${command} "$@"`)
}

function writeLauncher(folder: string, script: string): void {
  writeFileSync(join(folder, EMULATED_NODE), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
}

function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`
}

/** The files of the package, with the versions of the lock file. */
async function installPackage(folder: string, { os, cpu }: System): Promise<void> {
  const { files } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8'))
  for (const path of [...files, 'package.json', 'package-lock.json'])
    cpSync(join(CHECKOUT, path), join(folder, path), { recursive: true })
  const target = [`--os=${os}`, `--cpu=${cpu}`, '--libc=glibc']
  const options = ['--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
  await runOk('npm', ['ci', ...target, ...options], { ...SETUP, cwd: folder })
}
