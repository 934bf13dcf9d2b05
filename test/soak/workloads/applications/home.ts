/**
 * The clients of a home, and what they have seen: a controller of MQTT 5, and devices of 3.1.1, of which each
 * third sleeps. All have lasting sessions, know every hub, and subscribe only when their session is gone.
 */

import type { Socket } from 'node:net'
import type { IClientOptions, MqttClient } from 'mqtt'
import type { World } from '../workload.ts'
import { type Devices, type Server, until } from './devices.ts'

/** A device that is back within this time must not be shown as offline. */
export const GRACE_MS = 5000
const FILTERS_PER_PACKET = 500
const AWAKE_MS = 500
const SLEEP_MS = { least: 2000, most: 12_000 }
const STEP_MS = 30_000
/** With 0, MQTT.js would never dial again. */
const AT_ONCE_MS = 50
const RETAIN = { qos: 1, retain: true } as const

type Outside = Pick<World, 'now' | 'sleep' | 'random'>

interface Plan {
  readonly servers: readonly Server[]
  readonly devices: number
  readonly subscriptions: number
  /** Clients dial again at once, and reach any hub, as behind a load balancer. Else the next, after 1 s. */
  readonly isBalanced: boolean
  /** No device falls asleep while a hub closes, so that no will is right. */
  readonly avoidsWills: boolean
}

/** Numbered messages of one direction. */
export class Ledger {
  readonly acknowledged = new Set<number>()
  readonly arrived = new Set<number>()
  sent = 0
  doubled = 0

  get lost(): number {
    return [...this.acknowledged].filter((number) => !this.arrived.has(number)).length
  }

  get open(): number {
    return this.sent - this.acknowledged.size
  }

  send(party: Party, topic: string): void {
    const number = this.sent++
    party.whenOnline((client) =>
      client.publish(topic, `${number}`, { qos: 1 }, (error) => error || this.acknowledged.add(number)),
    )
  }

  receive(payload: Buffer): void {
    const number = Number(`${payload}`)
    if (this.arrived.has(number)) this.doubled += 1
    this.arrived.add(number)
  }
}

/** One client id, through all its connections. */
export class Party {
  client: MqttClient | undefined
  isSubscribed = false
  connections = 0
  /** Connections after the first that found no session. */
  sessionsLost = 0
  /** From the end of a connection that may have a will, to the next CONNACK. */
  readonly absences: { readonly from: number; to: number }[] = []
  /** When the controller got its will. */
  readonly wills: number[] = []
  #isOnline = false
  /** MQTT.js would send its own backlog one round trip at a time, and fail what is published meanwhile. */
  readonly #outbox: ((client: MqttClient) => void)[] = []

  get isReady(): boolean {
    return this.isSubscribed && this.#isOnline
  }

  whenOnline(publish: (client: MqttClient) => void): void {
    if (this.#isOnline) publish(this.client as MqttClient)
    else this.#outbox.push(publish)
  }

  setOnline(isOnline: boolean): void {
    this.#isOnline = isOnline
    if (isOnline) for (const publish of this.#outbox.splice(0)) publish(this.client as MqttClient)
  }

  leave(now: number): void {
    if (this.absences.at(-1)?.to !== Infinity) this.absences.push({ from: now, to: Infinity })
  }

  arrive(now: number, hasSession: boolean): void {
    const absence = this.absences.at(-1)
    if (absence?.to === Infinity) absence.to = now
    if (!hasSession) this.isSubscribed = false
    if (!hasSession && this.connections > 0) this.sessionsLost += 1
    this.connections += 1
  }

  get hasFalseWill(): boolean {
    return this.wills.some((at) => !this.absences.some(({ from, to }) => from < at && to - from > GRACE_MS))
  }
}

export class Home {
  readonly controller = new Party()
  readonly devices: readonly Party[]
  readonly states = new Ledger()
  readonly commands = new Ledger()
  /** The filters that the controller was granted. */
  readonly granted = new Set<string>()
  /** A closing hub may not read a DISCONNECT any more. Then a will is right. */
  isHubClosing = false
  readonly #world: Outside
  readonly #clients: Devices
  readonly #plan: Plan
  /** Beside the status of each device. */
  readonly #entities: number

  constructor(world: Outside, clients: Devices, plan: Plan) {
    this.#world = world
    this.#clients = clients
    this.#plan = plan
    this.#entities = plan.subscriptions - plan.devices
    this.devices = Array.from({ length: plan.devices }, () => new Party())
  }

  async startController(): Promise<void> {
    const filters = [
      ...this.devices.map((_, id) => `status/${id}`),
      ...Array.from({ length: this.#entities }, (_, entity) => `state/${entity}`),
    ]
    const options = { protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } } as const
    const client = await this.#open(this.controller, 0, { ...options, clientId: 'controller' })
    this.#subscribe(this.controller, filters, (filter) => this.granted.add(filter))
    client.on('message', (topic, payload) => {
      const [kind, id] = topic.split('/')
      if (kind === 'state') this.states.receive(payload)
      else if (`${payload}` === 'offline') this.devices[Number(id)].wills.push(this.#world.now())
    })
    await until(this.#world, STEP_MS, () => this.controller.isReady)
  }

  async wake(id: number): Promise<void> {
    const device = this.devices[id]
    const will = { topic: `status/${id}`, payload: 'offline', ...RETAIN }
    const first = this.#world.random.below(this.#plan.servers.length)
    const client = await this.#open(device, first, { protocolVersion: 4, clientId: `device-${id}`, will })
    this.#subscribe(device, [`command/${id}`])
    client.on('connect', () => client.publish(will.topic, 'online', RETAIN))
    client.on('message', (_, payload) => this.commands.receive(payload))
    await until(this.#world, STEP_MS, () => device.isReady)
  }

  /** Resolves with the device awake. */
  async sleepAndWake(id: number, isOver: () => boolean): Promise<void> {
    const world = this.#world
    const device = this.devices[id]
    while (!isOver()) {
      const client = device.client as MqttClient
      const isIdle = () => device.isReady && Object.keys(client.outgoing).length === 0
      await until(world, STEP_MS, () => isIdle() && !(this.#plan.avoidsWills && this.isHubClosing))
      device.client = undefined
      device.setOnline(false)
      if (this.isHubClosing) device.leave(world.now())
      client.end()
      await until(world, SLEEP_MS.least + world.random.below(SLEEP_MS.most - SLEEP_MS.least), isOver)
      client.end(true)
      await this.wake(id)
      this.#report(id)
      await world.sleep(AWAKE_MS)
    }
  }

  /** A command for this device, and a state of it unless it sleeps. */
  exchange(id: number): void {
    this.commands.send(this.controller, `command/${id}`)
    this.#report(id)
  }

  #report(id: number): void {
    const device = this.devices[id]
    const count = this.devices.length
    const entity = id + count * this.#world.random.below(Math.ceil((this.#entities - id) / count))
    if (device.client !== undefined) this.states.send(device, `state/${entity}`)
  }

  async #open(party: Party, first: number, options: IClientOptions): Promise<MqttClient> {
    const { servers: all, isBalanced } = this.#plan
    const servers = [...all.slice(first), ...all.slice(0, first)]
    const lasting = { clean: false, resubscribe: false, reconnectOnConnackError: true }
    const client = await this.#clients.open({ ...options, ...lasting, servers })
    if (isBalanced) {
      client.options.reconnectPeriod = AT_ONCE_MS
      client.on('reconnect', () => servers.fill(all[this.#world.random.below(all.length)]))
    }
    party.client = client
    let hasArrived = false
    // "connect" comes only after the client has sent again all that was not acknowledged.
    client.on('packetreceive', (packet) => {
      if (packet.cmd !== 'connack' || (packet.returnCode ?? packet.reasonCode)) return
      const socket = client.stream as Socket
      socket.setNoDelay()
      hasArrived = true
      party.arrive(this.#world.now(), packet.sessionPresent)
    })
    client.on('connect', () => party.client === client && party.setOnline(true))
    client.on('close', () => {
      if (!hasArrived || party.client !== client) return
      party.setOnline(false)
      party.leave(this.#world.now())
    })
    return client
  }

  #subscribe(party: Party, filters: readonly string[], onGranted?: (filter: string) => void): void {
    const client = party.client as MqttClient
    const subscribe = async (): Promise<void> => {
      for (let at = 0; at < filters.length; at += FILTERS_PER_PACKET) {
        const grants = await client.subscribeAsync(filters.slice(at, at + FILTERS_PER_PACKET), { qos: 1 })
        for (const { topic, qos } of grants) if (qos === 1) onGranted?.(topic)
      }
      party.isSubscribed = true
    }
    // After a failure, the next connection tries again.
    client.on('connect', () => party.isSubscribed || subscribe().catch(() => {}))
  }
}
