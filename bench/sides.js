/**
 * The other systems, as far as they can run on this machine. What they need is installed in
 * bench/node_modules when it is wanted, so that the project itself installs less.
 */

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const HERE = new URL('./', import.meta.url)

export function chooseOthers(say) {
  install(say)
  const others = [{ name: 'raw zeromq.js', file: 'raw', isFloor: true }]
  if (spawnSync('nats-server', ['--version']).status === 0)
    others.push({ name: 'NATS', file: 'nats', canEncrypt: true })
  else say('NATS is left out: there is no nats-server on this machine (Debian: apt install nats-server)')
  others.push({ name: 'Moleculer', file: 'moleculer', maxServers: 7 })
  others.push({ name: 'undici', file: 'http', maxServers: 7, canEncrypt: true })
  return others
}

/** What the adapters of zmqnet replace, each with its own figure. */
export function chooseAdapters(say) {
  const adapters = [
    {
      title: 'document updates to 4 others',
      ...{ kind: 'document', servers: 4, inFlight: 1, batch: 2000 },
      sides: [
        { name: 'zmqnet/yjs', file: 'document-zmqnet' },
        { name: 'y-websocket', file: 'document-websocket' },
      ],
    },
  ]
  if (spawnSync('redis-server', ['--version']).status !== 0) {
    say('Redis is left out: there is no redis-server on this machine (Debian: apt install redis-server)')
    return adapters
  }
  adapters.push({
    title: 'Socket.IO broadcast 64 B to 1000 clients of 4 servers',
    ...{ kind: 'chat', servers: 4, inFlight: 4, bytes: 64 },
    sides: [
      { name: 'zmqnet/socket.io', file: 'chat-zmqnet' },
      { name: 'the Redis adapter', file: 'chat-redis' },
    ],
  })
  return adapters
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
    // Yjs and Socket.IO are those of the project, because two copies do not understand each other.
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
