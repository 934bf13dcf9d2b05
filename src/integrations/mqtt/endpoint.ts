/**
 * Starts an endpoint at a node, and stops it in order: first the messages in flight, then the wills, and the
 * sockets last. So a device that connects elsewhere at once has the last word.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { TopicsForEndpoints } from '../../features/topics/api.ts'
import { closedError, type Host } from '../../node/host.ts'
import type { MqttEndpoint } from './api.ts'
import { Broker } from './broker.ts'
import type { Mesh } from './intake.ts'
import { type Limits, TICK_MS } from './limits.ts'
import { Listeners } from './listeners.ts'
import { loadCodec } from './load.ts'
import type { Settings } from './options.ts'
import { REASON } from './packets.ts'
import { type Codec, Conversation } from './protocol.ts'
import { Reports } from './reports.ts'
import { CARD_KEY } from './rivals.ts'
import { Users } from './users.ts'

/** For each step of a `close()` of the endpoint alone. That of the node has its `drain`. */
const DRAIN_MS = 5000
const CHECK_MS = 5

export class Endpoint {
  readonly #host: Host
  readonly #topics: TopicsForEndpoints
  readonly #settings: Settings
  readonly #reports: Reports
  readonly #broker: Broker
  readonly #listeners: Listeners
  #codec: Codec | undefined
  readonly #ends: (() => void)[] = []
  #closing: Promise<void> | undefined
  #ended: Promise<void> | undefined

  /** Throws when the node has an endpoint, or the users are wrong. */
  constructor(host: Host, mesh: Mesh, settings: Settings & { readonly limits: Limits }) {
    if (host.isClosing) throw closedError('serve MQTT', host.name)
    const users = settings.users === undefined ? undefined : new Users(settings.users)
    const topics = Reflect.get(mesh, Symbol.for('zmqnet.topics')) as TopicsForEndpoints
    const reports = new Reports(host)
    const broker = new Broker({ host, mesh, topics, reports, settings: { ...settings, users } })
    this.#host = host
    this.#topics = topics
    this.#settings = settings
    this.#reports = reports
    this.#broker = broker
    this.#listeners = new Listeners(settings, {
      onSocket: (socket, address) => {
        const device = broker.accept(socket, address)
        device.wire.read(new Conversation(device, broker, this.#codec as Codec))
      },
      onRefused: (address, text) => reports.refused({ id: '', address }, text),
    })
    const onChange = (fault: string | undefined): void => {
      host.report({ kind: 'mqtt:users', fault })
      if (fault === undefined) broker.applyUsers()
    }
    if (users !== undefined) this.#ends.push(users.follow(onChange))
  }

  async start(): Promise<MqttEndpoint> {
    const host = this.#host
    try {
      this.#codec = await loadCodec()
      await this.#attach()
      const urls = await this.#listeners.open()
      if (host.isClosing) throw closedError('serve MQTT', host.name)
      host.announce(CARD_KEY, { urls })
      this.#joinNode()
      return { port: Number(/\d+$/.exec(urls[0] as string)), urls, close: () => this.#close() }
    } catch (error) {
      await this.#end()
      throw error
    }
  }

  async #attach(): Promise<void> {
    const { topics: filter, persist } = this.#settings
    const broker = this.#broker
    const { counts } = this.#reports
    // The node logs each gap. With this listener it does not warn a process without a log, so we do.
    const onGap = ({ reason, from }: { reason: string; from: string }): void => {
      if (reason === 'expired') return
      counts.gaps += 1
      const text = `messages of ${from} are missing (${reason}), and MQTT cannot tell that`
      const event = { kind: 'mqtt:dropped', device: '', count: 0, text } as const
      this.#host.reportLoss(event, 'see "topic:gap" in docs/topics.md')
    }
    this.#ends.push(await this.#topics.attach(filter, broker.deliver, { onGap, persist }))
    broker.presence.rivals.refresh()
  }

  #joinNode(): void {
    const host = this.#host
    const { presence, devices } = this.#broker
    const onTakenForDead = (): void => {
      for (const { id } of presence.awaited()) presence.endDelay(id, false)
      for (const device of devices) {
        if (device.state !== 'connected') continue
        presence.forgetWill(device)
        this.#broker.fault(device, 'this node was taken for dead, so the device must announce itself again')
      }
    }
    this.#ends.push(
      host.every(TICK_MS, () => this.#broker.tick()),
      this.#topics.onTakenForDead(onTakenForDead),
    )
    host.meter.add(() => (this.#ended ? {} : { mqtt: { devices: presence.size, ...this.#reports.counts } }))
    host.onClose({
      stop: () => this.#stop(),
      hasWork: () => this.#hasWork(),
      // At this step, the node publishes all wills that it has noted.
      refuse: () => {
        this.#broker.phase = 'silent'
        for (const device of devices) presence.forgetWill(device)
      },
      end: () => this.#end(),
    })
  }

  #stop(): void {
    if (this.#broker.phase === 'open') this.#broker.phase = 'stopping'
    this.#listeners.close()
  }

  #hasWork(): boolean {
    const { presence, devices } = this.#broker
    return presence.hasWills || [...devices].some((device) => device.state === 'connected' && device.isBusy)
  }

  #close(): Promise<void> {
    this.#closing ??= this.#ended ?? this.#drainAndEnd()
    return this.#closing
  }

  async #drainAndEnd(): Promise<void> {
    const { presence, devices } = this.#broker
    this.#stop()
    await this.#drain()
    this.#broker.phase = 'silent'
    for (const device of devices) if (device.state === 'connected') void presence.publishWill(device)
    for (const { id } of presence.awaited()) presence.endDelay(id, true)
    await this.#drain()
    await this.#end()
  }

  async #drain(): Promise<void> {
    const dueAt = performance.now() + DRAIN_MS
    do await sleep(CHECK_MS)
    while (this.#hasWork() && performance.now() < dueAt)
  }

  #end(): Promise<void> {
    this.#ended ??= this.#release()
    return this.#ended
  }

  async #release(): Promise<void> {
    const host = this.#host
    const { presence, devices, sessions } = this.#broker
    this.#stop()
    for (const end of this.#ends) end()
    presence.rivals.close()
    sessions.reportOverflows()
    for (const session of sessions.values())
      if (session.waiting > 0) this.#reports.dropped(session.id, session.waiting, 'the endpoint closes')
    for (const device of devices) {
      device.announceEnd(REASON.shuttingDown)
      // A closing node leaves the wills that it could not publish to the others, so they stay noted.
      if (host.isClosing) device.state = 'ended'
      presence.disconnect(device, false)
    }
    for (const session of sessions.values()) sessions.end(session, undefined)
    if (!host.isClosing) host.announce(CARD_KEY, undefined)
    await Promise.all(Array.from(devices, ({ wire }) => wire.closed))
  }
}
