/**
 * `ready()`: a node is ready when it has met the listed members and those that its seeds know. Not all of
 * this is an event, so it is checked again and again while somebody waits.
 */

import { addressOf } from '../../base/endpoint.ts'
import type { Peer } from '../../core/peers/peer.ts'
import { ZmqnetError } from '../../errors.ts'
import { until } from '../async/waiting.ts'
import type { NodeParts } from './parts.ts'

const CHECK_MS = 10
/** What `ready` does, for errors. */
const READY = 'get ready'

interface Parts extends NodeParts {
  /** Whether the node has searched the local network, or does not search there. */
  readonly hasLooked: () => boolean
}

export class Readiness {
  readonly #parts: Parts
  readonly #features: ((ms: number) => Promise<void>)[] = []
  #refusal: ((action: string) => ZmqnetError) | undefined
  /** Ends the present waits. Its reason is their refusal. */
  #refused = new AbortController()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get isReady(): boolean {
    return this.#missing().length === 0 && this.#hasFoundMesh()
  }

  /** Adds the wait of a feature. */
  add(wait: (ms: number) => Promise<void>): void {
    this.#features.push(wait)
  }

  /** Resolves when the node is ready, or rejects with TIMEOUT, which says what is missing. */
  async wait(timeoutMs: number): Promise<void> {
    if (this.#refusal !== undefined) throw this.#refusal(READY)
    const { driver } = this.#parts
    const endsAt = driver.now + timeoutMs
    const { signal } = this.#refused
    if (!(await until(driver, () => this.isReady, { withinMs: timeoutMs, everyMs: CHECK_MS, signal })))
      throw signal.aborted ? signal.reason(READY) : this.#timeout(timeoutMs)
    for (const wait of this.#features) await wait(endsAt - driver.now)
  }

  /** Ends all waits with this error, also later ones. Undefined allows them again. */
  refuse(makeError: ((action: string) => ZmqnetError) | undefined): void {
    this.#refusal = makeError
    if (makeError === undefined) return
    this.#refused.abort(makeError)
    this.#refused = new AbortController()
  }

  /** The listed peers that are not there. */
  #missing(): readonly Peer[] {
    const { core } = this.#parts.driver
    const members = core.mesh?.membership.members
    return [...core.peers.values()].filter(({ name, life, link }) => {
      const isThere = life.state === 'alive' && link.state === 'open'
      return !isThere && members?.get(name)?.isListed === true
    })
  }

  /** Whether a seed has answered, and everybody on its list was met or tried; or there is nobody to find. */
  #hasFoundMesh(): boolean {
    const { settings, driver, hasLooked } = this.#parts
    const { membership } = driver.core.mesh ?? {}
    if (membership === undefined || membership.hasMetAll) return true
    if (!hasLooked()) return false
    return membership.seeds.every(({ source, answeredBy, problem }) => {
      // On one machine, the seeds are its usual ports, where other programs may listen.
      const mayBeWrong = settings.isOnOneMachine === true || source === 'lan'
      return answeredBy === settings.name || (mayBeWrong && problem !== '')
    })
  }

  #timeout(timeoutMs: number): ZmqnetError {
    const { settings, driver } = this.#parts
    const each = this.#missing().map(
      ({ name, life, link }) => `${name} is ${life.state} (link ${link.state})`,
    )
    if (!this.#hasFoundMesh()) {
      for (const { address, answeredBy, problem } of driver.core.mesh?.membership.seeds ?? [])
        each.push(`seed ${addressOf(address)}: ${answeredBy === '' ? problem || 'no answer' : answeredBy}`)
    }
    return new ZmqnetError({
      code: 'TIMEOUT',
      message: `"${settings.name}" was not ready within ${timeoutMs} ms: ${each.join(', ')}`,
    })
  }
}
