/**
 * zmqnet and the other systems, as far as they can run on this machine. What they need is installed in
 * bench/node_modules when it is wanted, so that the project itself installs less.
 */

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { builtAt } from './library.js'

const HERE = new URL('./', import.meta.url)

const OWN = { file: 'zmqnet', build: fileURLToPath(new URL('..', HERE)), isOwn: true }

/** This checkout, with each kind of socket. */
export const OWN_SIDES = [
  { ...OWN, name: 'libzmq', canEncrypt: true },
  { ...OWN, name: 'direct', sockets: 'direct', canEncrypt: true },
]

/** Direct sockets without sodium-native, which makes a difference only in a secure mesh. */
export const NOBLE_SIDE = { ...OWN_SIDES[1], name: 'noble', lacksSodium: true }

export function otherBuild(folder) {
  return { name: 'the other build', file: 'zmqnet', build: builtAt(folder), canEncrypt: true }
}

/** This checkout, and the other one if there is one. Each takes its default sockets. */
export function buildsOf(against) {
  return [{ ...OWN, name: 'this build' }, ...(against === undefined ? [] : [otherBuild(against)])]
}

export function chooseOthers(say) {
  install(say)
  const others = [{ name: 'raw zeromq.js', file: 'raw', isFloor: true }]
  if (spawnSync('nats-server', ['--version']).status === 0)
    others.push({ name: 'NATS', file: 'nats', canEncrypt: true })
  else say('NATS is left out: there is no nats-server on this machine (Debian: apt install nats-server)')
  others.push({ name: 'Moleculer', file: 'moleculer', maxServers: 7 })
  // With 7 servers, it has a fifth of the rate of NATS, and its warm-up takes longer than all the others.
  others.push({ name: 'undici', file: 'http', maxServers: 5, canEncrypt: true })
  return others
}

/** Installs the versions that bench/package.json names, unless they are there. */
export function install(say) {
  const { dependencies } = read('package.json')
  const isThere = ([name, version]) => read(`node_modules/${name}/package.json`)?.version === version
  if (Object.entries(dependencies).every(isThere)) return
  say('Installing what zmqnet is compared with (npm install in bench/)')
  const args = [
    'install',
    '--no-package-lock',
    '--ignore-scripts',
    '--legacy-peer-deps',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ]
  const options = { cwd: fileURLToPath(HERE), stdio: ['ignore', 'ignore', 'inherit'] }
  const { status } = spawnSync('npm', args, { ...options, shell: process.platform === 'win32' })
  if (status !== 0) throw new Error('npm install failed in bench/')
}

function read(path) {
  try {
    return JSON.parse(readFileSync(new URL(path, HERE), 'utf8'))
  } catch {
    return undefined
  }
}
