/**
 * Who is connected at this node: gives each device its client id and its session (Q4), and looks after its
 * will (Q5).
 */

import type { TopicsForEndpoints } from '../../features/topics/api.ts'
import type { Host } from '../../node/host.ts'
import type { Device, Hello } from './device.ts'
import { type Mesh, meshValueOf, type Publication, publishInto } from './intake.ts'
import { QOS_HEADERS } from './message.ts'
import { REASON } from './packets.ts'
import { REFUSED, type Verdict } from './protocol.ts'
import type { Reports } from './reports.ts'
import { type Connection, mayTakeOver, Rivals } from './rivals.ts'
import type { Sessions } from './sessions.ts'

/** A frozen member delays CONNACK and wills by no more than this. */
const PATIENCE_MS = 1000
/** After a freeze, the input waits so long for a live endpoint that does not say who has moved. */
const ANSWERS_MS = 10_000
const ASK_AGAIN_MS = 100
const TAKEN: Verdict = { code: REFUSED.id, text: 'another connection has its client id' }
const OF_ANOTHER_USER = 'a device of another user is connected with its client id'

export interface PresenceParts {
  readonly host: Host
  readonly mesh: Mesh
  readonly topics: TopicsForEndpoints
  readonly sessions: Sessions
  readonly reports: Reports
}

export class Presence {
  readonly rivals: Rivals
  readonly #parts: PresenceParts
  readonly #holders = new Map<string, Device>()
  /** The wills that are being published. A new connection waits for them, so that it has the last word. */
  readonly #wills = new Map<string, Promise<unknown>>()
  /** The devices whose wills are published or void. */
  readonly #withoutWill = new WeakSet<Device>()
  /** The wills that wait for their delay. They stay noted in the mesh, and end with their session. */
  readonly #delayed = new Map<string, { readonly device: Device; readonly dueAt: number }>()

  constructor(parts: PresenceParts) {
    this.#parts = parts
    this.rivals = new Rivals(parts.host, {
      ids: () => this.#holders.keys(),
      get: (id) => {
        const device = this.#holders.get(id)
        return device && this.#connectionOf(device)
      },
      lose: (id, user, node) => this.#lose(id, user, node),
      moved: (claim, node) => this.#moved(claim, node),
    })
  }

  get size(): number {
    return this.#holders.size
  }

  get hasWills(): boolean {
    return this.#wills.size > 0
  }

  holderOf(id: string): Device | undefined {
    return this.#holders.get(id)
  }

  async enter(device: Device): Promise<Verdict> {
    const { host, sessions, topics } = this.#parts
    const { id, isClean, expiryMs, will } = device.hello as Hello
    const user = device.user?.name
    const isIn = (state: Device['state']): boolean => device.state === state
    if (isClean || this.#delayed.get(id)?.device.user?.name !== user) this.endDelay(id, true)
    await this.#patiently(this.#wills.get(id))
    if (!isIn('stranger')) return TAKEN
    const former = this.#holders.get(id)
    if (former && !mayTakeOver(user, former.user?.name)) return { code: REFUSED.id, text: OF_ANOTHER_USER }
    this.#holders.set(id, device)
    this.endDelay(id, false)
    if (former !== undefined) this.#replace(former, host.name)
    device.state = 'greeting'
    device.since = host.now
    await this.#patiently(this.rivals.claim(id))
    if (!isIn('greeting')) return TAKEN
    const noted = topics.connected(id, will && willOf(will))
    noted.catch((error: Error) => {
      if (device.state !== 'ended') this.#parts.reports.refused(device, `its will is lost: ${error.message}`)
      this.disconnect(device, false)
    })
    await this.#patiently(noted, device.since + PATIENCE_MS - host.now)
    if (!isIn('greeting')) return TAKEN
    const { session, isPresent } = sessions.open({ id, user, isClean })
    device.session = session
    session.expiryMs = expiryMs
    session.connectedAt = device.since
    return { isPresent }
  }

  /** Ends a connection at once. A device of MQTT 5 is told the `reason`. */
  disconnect(device: Device, withWill: boolean, reason?: number): void {
    if (reason !== undefined) device.announceEnd(reason)
    this.leave(device, withWill)
    device.wire.close()
  }

  /** Takes its id and its session from a device. Its socket may still get a last packet. */
  leave(device: Device, withWill: boolean): void {
    const { host, sessions } = this.#parts
    const { id, state, session, hello } = device
    if (state === 'ended') return
    device.state = 'ended'
    device.session = undefined
    if (session !== undefined) sessions.leave(session, host.now)
    if (this.#holders.get(id) !== device) return
    this.#holders.delete(id)
    const isDue = withWill && state === 'connected' && !this.#withoutWill.has(device)
    const delayMs = Math.min(hello?.willDelayMs ?? 0, session?.expiryMs ?? 0)
    if (isDue && delayMs > 0) this.#delayed.set(id, { device, dueAt: host.now + delayMs })
    else this.#settleWill(device, withWill && state === 'connected')
  }

  /** The devices that have gone, and whose wills wait for their delay. */
  awaited(): Device[] {
    return Array.from(this.#delayed.values(), ({ device }) => device)
  }

  endDelay(id: string, withWill: boolean): void {
    const delayed = this.#delayed.get(id)
    if (delayed === undefined) return
    this.#delayed.delete(id)
    this.#settleWill(delayed.device, withWill)
  }

  tick(): void {
    const { host, sessions } = this.#parts
    if (host.isClosing) return
    for (const [id, { dueAt }] of this.#delayed)
      if (host.now >= dueAt || sessions.get(id) === undefined) this.endDelay(id, true)
  }

  #settleWill(device: Device, withWill: boolean): void {
    const { id } = device
    const withdraw = (): unknown =>
      this.#holders.has(id) || this.#delayed.has(id) || this.#parts.topics.disconnected(id)
    if (withWill) void this.publishWill(device).then(withdraw)
    else withdraw()
  }

  /**
   * After a freeze. What such a device has sent here is old, and it has sent it again there. The silence of
   * an endpoint does not show that a device has stayed, so that one is asked again.
   */
  async dropMoved(): Promise<void> {
    const { host } = this.#parts
    const dueAt = host.now + ANSWERS_MS
    const answered = new Set<string>()
    const unanswered = () => this.rivals.endpoints().filter(({ name }) => !answered.has(name))
    this.rivals.refresh()
    for (;;) {
      const asks = unanswered().map(async ({ name }) => (await this.#dropMovedTo(name)) && answered.add(name))
      await Promise.all(asks)
      if (unanswered().length === 0 || host.now >= dueAt) return
      await host.pause(ASK_AGAIN_MS)
    }
  }

  /** Resolves with whether the node has answered for all devices. */
  async #dropMovedTo(node: string): Promise<boolean> {
    const asks = Array.from(this.#holders.values(), async (device) => {
      const hasMoved = await this.rivals.hasMovedTo(node, this.#connectionOf(device))
      if (hasMoved === true && device.state !== 'ended') this.#replace(device, 'another node')
      return hasMoved
    })
    return !(await Promise.all(asks)).includes(undefined)
  }

  /** The node publishes it, because it closes. */
  forgetWill(device: Device): void {
    this.#withoutWill.add(device)
  }

  /** Does nothing the second time. Never rejects. */
  async publishWill(device: Device): Promise<void> {
    const { id, hello } = device
    if (hello?.will === undefined || this.#withoutWill.has(device)) return
    this.#withoutWill.add(device)
    const published = this.#publishUnlessMoved(device, hello.will)
    this.#wills.set(id, published)
    await published
    if (this.#wills.get(id) === published) this.#wills.delete(id)
  }

  /** A node that was frozen sees the broken socket before it hears that the device has moved. So it asks. */
  async #publishUnlessMoved(device: Device, will: Publication): Promise<void> {
    const { mesh, reports } = this.#parts
    if (await this.#patiently(this.rivals.hasMoved(this.#connectionOf(device)))) return
    try {
      await publishInto(mesh, { ...will, payload: Buffer.from(will.payload) })
    } catch (error) {
      reports.dropped(device.id, 1, `its will is lost: ${(error as Error).message}`)
    }
  }

  #lose(id: string, user: string | undefined, node: string): void {
    const { sessions, reports } = this.#parts
    const device = this.#holders.get(id) as Device
    const isRefused = user !== undefined && user !== device.user?.name
    if (isRefused) reports.refused(device, `${OF_ANOTHER_USER}, at ${node}`)
    // One that waits for CONNACK gets its refusal there.
    if (device.state === 'greeting' && device.session === undefined) this.leave(device, false)
    else this.#replace(device, node)
    const session = sessions.get(id)
    if (session !== undefined)
      sessions.end(session, session.waiting > 0 ? `it has moved to ${node}` : undefined)
  }

  #replace(device: Device, node: string): void {
    this.#parts.reports.replaced(device, node)
    this.disconnect(device, false, REASON.takenOver)
  }

  #moved({ id, ageMs, user }: Connection, node: string): Promise<unknown> | undefined {
    const { host, sessions } = this.#parts
    const session = sessions.get(id)
    if (session !== undefined && host.now - ageMs >= session.connectedAt) {
      this.endDelay(id, session.user !== user)
      const loss = session.waiting > 0 ? `it has moved to ${node}` : undefined
      sessions.end(session, session.user === user ? loss : `another user has its id, at ${node}`)
    }
    return this.#patiently(this.#wills.get(id))
  }

  #connectionOf({ id, serial, since, state, user }: Device): Connection {
    const ageMs = this.#parts.host.now - since
    return { id, serial, ageMs, isGreeting: state === 'greeting', user: user?.name }
  }

  /** Resolves with undefined when the time is over, or the promise rejects. */
  #patiently<T>(promise: Promise<T> | undefined, ms = PATIENCE_MS): Promise<T | undefined> | undefined {
    if (promise === undefined) return undefined
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.max(1, ms), undefined)
      void promise.then(resolve, () => resolve(undefined)).finally(() => clearTimeout(timer))
    })
  }
}

function willOf(will: Publication): Parameters<TopicsForEndpoints['connected']>[1] {
  const headers = { ...QOS_HEADERS[will.qos], ...will.headers }
  return { topic: will.topic, value: meshValueOf(will), retain: will.retain, headers }
}
