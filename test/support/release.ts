/**
 * An earlier release, built from its commit, beside today's package. The tests in test/releases reach both
 * only through their public entries, and get all paths from here, so they need no change when folders move.
 */

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { buildSync } from 'esbuild'
import { type Running, startProgram } from '../cli/processes.ts'
import { temporaryFolder } from './mesh.ts'

export type { Node, NodeOptions } from '../../src/index.ts'
export { hasEvent } from '../cli/processes.ts'
export type Library = typeof import('../../src/index.ts')

export interface Version {
  /** The top of its files. */
  readonly folder: string
  readonly library: Library
  /** The file that starts its command. */
  readonly command: string
}

const require = createRequire(import.meta.url)

export const today: Version = {
  folder: resolve('.'),
  library: require('zmqnet'),
  command: resolve('bin/zmqnet.js'),
}

/** A macro that gives the release to a test. It skips the test in a copy without the commit. */
export function loadRelease(commit: string) {
  const hasCommit = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`]).status === 0
  const release = hasCommit ? buildRelease(commit) : undefined
  return test.macro(async (t, check: (t: ExecutionContext, release: Version) => Promise<void>) => {
    if (release !== undefined) return await check(t, release)
    t.log('skipped: this copy of the project has no history, or only a part of it')
    t.pass()
  })
}

/** It runs with the packages that are installed today. */
function buildRelease(commit: string): Version {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-release-'))
  test.after.always(() => rmSync(folder, { recursive: true }))
  const paths = ['package.json', 'tsconfig.json', 'src', 'docs', 'examples']
  const input = execFileSync('git', ['archive', commit, ...paths], { maxBuffer: 64 * 1024 * 1024 })
  execFileSync('tar', ['-x', '-C', folder], { input })
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'))
  buildSync({
    absWorkingDir: folder,
    entryPoints: { library: 'src/index.ts', command: 'src/cli/main.ts', adapter: 'src/socket.io/adapter.ts' },
    outdir: '.',
    outExtension: { '.js': '.cjs' },
    bundle: true,
    platform: 'node',
    packages: 'external',
    define: { 'import.meta.url': '__filename' },
  })
  return { folder, library: require(join(folder, 'library.cjs')), command: join(folder, 'command.cjs') }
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
