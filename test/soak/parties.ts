/** The processes of a proof, by name. Each runs one script, which gets its role as JSON. */

import { LAST_RELEASE } from '../releases/commits.ts'
import { type Running, startScript } from '../support/child.ts'
import { libraryOf } from '../support/release-build.ts'

export class PartyProcesses {
  readonly #script: URL
  readonly #deadlineMs: number
  readonly #children = new Map<string, Running>()

  constructor(script: URL, deadlineMs: number) {
    this.#script = script
    this.#deadlineMs = deadlineMs
  }

  /** The script says "ready" when it takes orders. With `isOld`, it runs the last release. */
  start(role: { readonly name: string }, { isOld }: { readonly isOld: boolean }): Running {
    const words = [JSON.stringify({ ...role, release: isOld ? libraryOf(LAST_RELEASE) : undefined })]
    const child = startScript(undefined, this.#script, words, { execArgv: [], deadlineMs: this.#deadlineMs })
    this.#children.set(role.name, child)
    return child
  }

  /** The latest process of this name. */
  get(name: string): Running | undefined {
    return this.#children.get(name)
  }

  async endAll(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => child.end()))
  }
}
