/**
 * An earlier release, built from its commit, beside today's package. The tests in test/releases reach both
 * only through their public entries, and get all paths from here, so they need no change when folders move.
 */

import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type Running, startProgram } from './child.ts'
import { temporaryFolder } from './mesh.ts'
import { builtRelease } from './release-build.ts'

export type { Node, NodeOptions } from '../../src/index.ts'
export { hasEvent } from '../cli/processes.ts'
export type Library = typeof import('../../src/index.ts')

export interface Version {
  /** The top of its files. All tests share it, so none writes there. */
  readonly folder: string
  readonly library: Library
  /** The file of `library`, for another process. */
  readonly entry: string
  /** The file that starts its command. */
  readonly command: string
}

const require = createRequire(import.meta.url)

export const today: Version = {
  folder: resolve('.'),
  library: require('zmqnet'),
  entry: require.resolve('zmqnet'),
  command: resolve('bin/zmqnet.js'),
}

/** A macro that gives the release to a test. It skips the test in a copy without the commit. */
export function loadRelease(name: string) {
  const folder = builtRelease(name)
  const release = folder && {
    folder,
    get library(): Library {
      return require(this.entry)
    },
    entry: join(folder, 'library.cjs'),
    command: join(folder, 'command.cjs'),
  }
  return test.macro(async (t, check: (t: ExecutionContext, release: Version) => Promise<void>) => {
    if (release) return await check(t, release)
    t.log('skipped: this copy of the project has no history, or only a part of it')
    t.pass()
  })
}

/** The entry `zmqnet/yjs` of a version. */
export function yjsOf(version: Version) {
  return require(version === today ? 'zmqnet/yjs' : join(version.folder, 'yjs.cjs'))
}

/** The entry `zmqnet/sim` of a version. */
export function simOf(version: Version): typeof import('../../src/sim/index.ts') {
  return require(version === today ? 'zmqnet/sim' : join(version.folder, 'sim.cjs'))
}

/** The entry `zmqnet/mqtt` of a version. */
export function mqttOf(version: Version) {
  return version === today ? require('zmqnet/mqtt') : version.library.mqtt
}

/** The entry `zmqnet/nest` of a version. */
export async function nestOf(version: Version) {
  return version === today ? require('zmqnet/nest') : await version.library.loadNest()
}

/** The entry `zmqnet/postgres` of a version. */
export function postgresOf(version: Version) {
  return version === today ? require('zmqnet/postgres') : version.library.postgres
}

/** The entry `zmqnet/socket.io` of a version. */
export function socketIoOf(version: Version): typeof import('../../src/integrations/socket.io/adapter.ts') {
  return require(version === today ? 'zmqnet/socket.io' : join(version.folder, 'adapter.cjs'))
}

/** The folder of a user, in which "zmqnet" is today's package, and our other packages are installed too. */
export class Project {
  readonly folder: string
  readonly #t: ExecutionContext

  constructor(t: ExecutionContext) {
    this.#t = t
    this.folder = temporaryFolder(t)
    const modules = join(this.folder, 'node_modules')
    mkdirSync(modules)
    for (const name of readdirSync('node_modules'))
      symlinkSync(resolve('node_modules', name), join(modules, name))
    symlinkSync(today.folder, join(modules, 'zmqnet'))
    this.write('package.json', { type: 'module' })
  }

  /** Writes a text, or else JSON. */
  write(name: string, content: string | object): void {
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    writeFileSync(join(this.folder, name), text, { mode: 0o600 })
  }

  /** Starts Node.js. */
  start(args: readonly string[], env: Readonly<Record<string, string>> = {}): Running {
    return startProgram(this.#t, process.execPath, args, { cwd: this.folder, env })
  }

  /** Runs Node.js, asserts that it succeeds, and returns what it printed. */
  async run(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
    const { code, out, err } = await this.start(args, env).ended()
    this.#t.is(code, 0, `${args.join(' ')}\n${out}${err}`)
    return out
  }
}
