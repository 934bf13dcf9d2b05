/**
 * Loads the module of `zmqnet serve --load app.mjs`, which sets the handlers of the node:
 * `export default (node) => { node.handle('greet', ...) }`.
 */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { textOfThrown } from '../../base/wording.ts'
import type { Node } from '../../index.ts'
import { AppError, UsageError } from '../shared/error-report.ts'

/** The default export of the module. */
export type App = (node: Node) => unknown

/** The path of the --load module, if this process has one. */
let appPath: string | undefined

/**
 * Attributes an error to the --load module, if there is one. Also used for uncaught exceptions, such as those
 * thrown in a timer.
 */
export function wrapAppError(cause: unknown): unknown {
  if (appPath === undefined) return cause
  return new AppError(`Your module "${appPath}" failed: ${textOfThrown(cause)}`, { cause })
}

/** Throws a UsageError if the module is not found or its default export is not a function. */
export async function loadApp(path: string): Promise<App> {
  let loaded: { readonly default?: unknown }
  appPath = path
  try {
    loaded = await import(pathToFileURL(resolve(path)).href)
  } catch (error) {
    const { code, message } = Object(error) as NodeJS.ErrnoException
    if (code === 'ERR_MODULE_NOT_FOUND') throw new UsageError(`Cannot load "${path}": ${message}`)
    throw wrapAppError(error)
  }
  // In a module that was compiled to CommonJS, the default export is a property of the exports.
  for (const app of [loaded.default, Object(loaded.default).default])
    if (typeof app === 'function') return app as App
  throw new UsageError(`Cannot use "${path}": it needs a function, such as export default (node) => {...}`)
}
