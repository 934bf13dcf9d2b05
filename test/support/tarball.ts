/** Packs this checkout, and runs npm and git outside it. npm takes packages from its cache where it can. */

import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { runOk } from './child.ts'
import { temporaryFolder } from './mesh.ts'

export const INSTALL_DEADLINE_MS = 240_000

export async function run(cwd: string, file: string, ...args: readonly string[]): Promise<string> {
  // Inside a hook of git, its variables would lead each git command to the checkout.
  const env = Object.fromEntries(
    Object.keys(process.env).flatMap((name) => (name.startsWith('GIT_') ? [[name, undefined]] : [])),
  )
  // As variables, they also reach the npm that builds a git dependency.
  Object.assign(env, {
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
  })
  return (await runOk(file, args, { cwd, env, deadlineMs: INSTALL_DEADLINE_MS })).out.trim()
}

/** Without scripts, because other tests are using the build. */
export async function tarball(t: ExecutionContext): Promise<string> {
  const folder = temporaryFolder(t)
  const output = await run('.', 'npm', 'pack', '--ignore-scripts', '--pack-destination', folder)
  // npm 10 runs `prepare` all the same, and prints that before the name.
  return join(folder, output.split('\n').at(-1))
}
