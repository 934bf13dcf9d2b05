/**
 * What a closing endpoint leaves to another one (Q8): at once the lasting sessions, and at the end the wills
 * of the other devices. A device is sent away only when an heir has answered.
 */

import { REAL_TIME, until, withTimeout } from '../../node/host.ts'
import type { Broker } from './broker.ts'
import type { Device } from './connection/device.ts'

/** For the acknowledgements of both directions. Without them, the messages come again. */
const SETTLE_MS = 500
const CHECK_MS = 2
const TELLING_MS = 2000
/** An heir may close too. */
const MAX_HEIRS = 3

export class Bequest {
  readonly #broker: Broker
  #hasNoHeir = false

  constructor(broker: Broker) {
    this.#broker = broker
  }

  /** Undefined when there is nothing to give, or nobody to take it. */
  sessions(): Promise<void> | undefined {
    return this.#give((device) => device.session?.isClean !== true)
  }

  rest(): Promise<void> | undefined {
    return this.#give(() => true)
  }

  #give(isDue: (device: Device) => boolean): Promise<void> | undefined {
    const { presence, sessions, devices } = this.#broker
    const hasWill = (device: Device): boolean =>
      device.state === 'connected' && device.hello?.will !== undefined && isDue(device)
    const hasSomething =
      presence.wills.delayed.size > 0 ||
      [...sessions.values()].some(({ isClean }) => !isClean) ||
      [...devices].some(hasWill)
    if (!hasSomething || this.#hasNoHeir || presence.rivals.endpoints().length === 0) return undefined
    return this.#giveToHeir(isDue)
  }

  async #giveToHeir(isDue: (device: Device) => boolean): Promise<void> {
    const { presence, handovers } = this.#broker
    let names = presence.rivals.endpoints().map(({ name }) => name)
    for (let tries = 0; tries < MAX_HEIRS; tries++) {
      const heir = await handovers.findHeir(names)
      if (heir === undefined) break
      await this.#dismiss(isDue)
      const isGiven = await handovers.giveAll(heir)
      await withTimeout(REAL_TIME, presence.wills.withdrawn(), TELLING_MS)
      if (isGiven) return
      names = names.filter((name) => name !== heir)
    }
    this.#hasNoHeir = true
  }

  async #dismiss(isDue: (device: Device) => boolean): Promise<void> {
    const { presence, devices } = this.#broker
    const due = [...devices].filter((device) => device.state !== 'ended' && isDue(device))
    for (const { session } of due) if (session?.isClean === false) session.outlet = undefined
    const isUnsettled = ({ session, intake }: Device): boolean =>
      session !== undefined &&
      (intake.owesAcknowledgements || (!session.isClean && session.unacknowledged > 0))
    if (due.some(isUnsettled))
      await until(REAL_TIME, () => !due.some(isUnsettled), { withinMs: SETTLE_MS, everyMs: CHECK_MS })
    for (const device of due) presence.dismiss(device)
  }
}
