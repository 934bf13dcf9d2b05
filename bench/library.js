/** zmqnet from any checkout that is built, with the kind of socket that was asked for and no other. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const entryOf = (build) => join(build, 'dist', 'library', 'index.js')

/** The whole path of a checkout. */
export function builtAt(folder) {
  const build = resolve(process.env.INIT_CWD ?? '.', folder)
  if (existsSync(entryOf(build))) return build
  throw new Error(`${build} is no checkout of zmqnet that is built (npm run build)`)
}

/** Without `sockets`, the build takes its default. */
export async function libraryOf({ build, sockets, lacksSodium = false }) {
  const require = createRequire(entryOf(build))
  if (lacksSodium) require.cache[require.resolve('sodium-native')] = { loaded: true, exports: {} }
  const library = await import(pathToFileURL(entryOf(build)).href)
  if (sockets === undefined) return library
  const checked = async (opening) => {
    const opened = await opening
    if (sockets !== 'direct' || !runsLibzmq()) return opened
    await opened.close()
    throw new Error(`${build} runs libzmq, although direct sockets were asked for`)
  }
  return {
    async createNode(options) {
      const node = await checked(library.createNode({ ...options, sockets }))
      const { cipher } = node.status()
      if (!cipher || lacksSodium === (cipher.problem !== undefined)) return node
      await node.close()
      throw new Error(`${build} encrypts with ${cipher.library}, although the other library was asked for`)
    },
    // The options come last, after a name or alone.
    connect: (...args) => checked(library.connect(...args.with(-1, { ...args.at(-1), sockets }))),
  }
}

/** libzmq starts its threads with its first socket. Only Linux shows their names. */
function runsLibzmq() {
  const tasks = existsSync('/proc/self/task') ? readdirSync('/proc/self/task') : []
  return tasks.some((task) => readFileSync(`/proc/self/task/${task}/comm`, 'utf8').startsWith('ZMQ'))
}
