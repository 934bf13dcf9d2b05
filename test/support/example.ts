/**
 * Runs an example as its users do: in a process of its own, with the package that was built. The lines that
 * it prints are collected.
 */

import { resolve } from 'node:path'
import type { ExecutionContext } from 'ava'
import { type Ended, Running } from './child.ts'
import { HANGS_MS } from './mesh.ts'

export interface ExampleOptions {
  /** Where it runs, and finds its peers file. */
  readonly folder: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

export class Example extends Running {
  constructor(t: ExecutionContext, file: string, { folder, args, env }: ExampleOptions) {
    super(process.execPath, [resolve('examples', file), ...args], {
      cwd: folder,
      env: { PEERS_PATH: resolve(folder, 'peers.json'), ...env },
      deadlineMs: HANGS_MS,
    })
    t.teardown(() => this.end())
  }

  say(line: string): void {
    this.write(`${line}\n`)
  }

  /** Waits until the last line is this one. */
  shows(line: string): Promise<boolean> {
    return this.until(() => this.lines.at(-1) === line, `last line ${line}`)
  }

  /** Waits until it printed this line at any time. */
  showed(line: string): Promise<boolean> {
    return this.until(() => this.lines.includes(line), `line ${line}`)
  }

  /** Ends its input, and waits until it has ended by itself. */
  finish(): Promise<Ended> {
    this.endInput()
    return this.ended()
  }
}
