/**
 * Hands the sessions and wills of a closing endpoint over to successors (Q8). A device is disconnected as
 * soon as a successor can serve it. Whatever one successor refuses is offered to the next.
 */

import { REAL_TIME, unlessAborted, until, withTimeout } from '../../node/facades/async.ts'
import { CLOSING } from '../../node/facades/wire.ts'
import type { Host } from '../../node/host.ts'
import type { MqttBroker } from './broker.ts'
import { findSuccessor, type Successor } from './cluster/handover/successors.ts'
import type { DeviceConnection } from './connection/device.ts'
import type { EndpointReporter } from './reports.ts'

/** Maximum wait for acknowledgements in both directions. Unacknowledged messages are redelivered. */
const SETTLE_MS = 500
const CHECK_MS = 2
const WITHDRAW_TIMEOUT_MS = 2000
/** Maximum handovers to one successor that fail without moving a session. */
const MAX_FAILURES = 3

export interface ShutdownDeps {
  readonly host: Host<'loop' | 'shutdown'>
  readonly broker: MqttBroker
  readonly reports: EndpointReporter
  /** The endpoint's topic filter. */
  readonly topics: string
}

export class EndpointShutdown {
  readonly #deps: ShutdownDeps
  /** By successor. */
  readonly #failures = new Map<string, number>()

  constructor(deps: ShutdownDeps) {
    this.#deps = deps
  }

  /** Called when the drain begins. Returns undefined if there is nothing to hand over, or no successor. */
  begin(): Promise<void> | undefined {
    return this.#handOver((device, successor) => successor.serves(device.user?.name))
  }

  /** Called after the drain. Moves the remaining devices too, even to a successor that fits only in part. */
  finish(): Promise<void> | undefined {
    return this.#handOver(() => true)
  }

  #handOver(isDue: (device: DeviceConnection, successor: Successor) => boolean): Promise<void> | undefined {
    const staying = this.#deps.broker.presence.takeover
      .endpoints()
      .filter(({ announced }) => announced[CLOSING] !== true)
    if (staying.length === 0 || this.#users().size === 0) return undefined
    return this.#trySuccessors(new Set(staying.map(({ name }) => name)), isDue)
  }

  async #trySuccessors(
    names: Set<string>,
    isDue: (device: DeviceConnection, successor: Successor) => boolean,
  ): Promise<void> {
    const { host, broker, topics } = this.#deps
    const failuresOf = (name: string): number => this.#failures.get(name) ?? 0
    while (this.#users().size > 0 && !host.closeSignal.aborted) {
      const fewest = Math.min(...Array.from(names, failuresOf))
      if (fewest >= MAX_FAILURES) return
      const asked = [...names].filter((name) => failuresOf(name) === fewest)
      const successor = await findSuccessor(host, asked, { topics, users: this.#users() })
      if (successor === undefined) {
        for (const name of asked) names.delete(name)
        continue
      }
      const { name, fits } = successor
      await this.#disconnect((device) => isDue(device, successor))
      const { size } = broker.sessions
      if (await broker.handovers.giveAll(name, fits)) names.delete(name)
      else if (broker.sessions.size >= size) this.#failures.set(name, fewest + 1)
      const withdrawn = unlessAborted(broker.presence.wills.withdrawn(), host.closeSignal)
      await withTimeout(REAL_TIME, withdrawn, WITHDRAW_TIMEOUT_MS)
    }
  }

  /** Returns the users that have a session or a delayed will here. */
  #users(): Set<string> {
    const { presence, sessions } = this.#deps.broker
    return new Set([...sessions.values(), ...presence.wills.delayed.values()].map(({ user = '' }) => user))
  }

  async #disconnect(isDue: (device: DeviceConnection) => boolean): Promise<void> {
    const { presence, devices, shares } = this.#deps.broker
    const due = [...devices].filter((device) => device.state !== 'ended' && isDue(device))
    for (const device of due) {
      const { session } = device
      device.isLeaving = true
      if (session === undefined) continue
      shares.leave(session)
      if (session.isClean) shares.linger(session)
      else session.outlet = undefined
    }
    // A clean session's queue is not handed over, so its device gets time to read it.
    const isUnsettled = ({ session, intake, isBusy }: DeviceConnection): boolean =>
      session !== undefined &&
      (session.isClean ? isBusy : intake.owesAcknowledgements || session.unacknowledged > 0)
    const { closeSignal: signal } = this.#deps.host
    if (due.some(isUnsettled))
      await until(REAL_TIME, () => !due.some(isUnsettled), { withinMs: SETTLE_MS, everyMs: CHECK_MS, signal })
    // On abort, the endpoint's final cleanup disconnects the devices and reports their queues.
    if (signal.aborted) return
    for (const device of due) {
      const { id, session } = device
      if (session?.isClean && session.waiting > 0)
        this.#deps.reports.dropped(id, session.waiting, 'the endpoint closes')
      presence.dismiss(device)
    }
  }
}
