/**
 * A home (home.ts) goes through a rolling restart of its three hubs. The controller has 8,000 subscriptions,
 * and exchanges a command and a state with each of 300 devices in each second, all with QoS 1.
 *
 * In `away`, the mesh is secure and has only the hubs, each hub stays away for 10 s, and the clients dial as
 * through a load balancer. No will may be published there, however long a device takes to return.
 */

import { type Figure, figure, names, reported, type Workload, type World } from '../workload.ts'
import { type Devices, HOST, type Hub, hub, type Server, serveAll, until, withDevices } from './devices.ts'
import { GRACE_MS, Home, type Ledger } from './home.ts'

const HUBS = names('hub', 3)
const DEVICES = 300
const SUBSCRIPTIONS = 8000
/** Ten times the devices exchange twice as much: MQTT.js sends its backlog one message at a time. */
const PERIOD_MS = { 1: 1000, 10: 5000 }
const WARM_UP_MS = 2000
const LOAD_STEP_MS = 10
const CONNECTING_AT_A_TIME = 100
/** After each restart. Longer than the grace, so that its wills are seen. */
const SETTLE_MS = GRACE_MS + 2000
const AWAY_MS = 10_000
const LATE_MS = 20_000

interface Variant {
  readonly size: number
  readonly isAway: boolean
}

const VARIANTS: Record<string, Variant> = {
  home: { size: 1, isAway: false },
  tenfold: { size: 10, isAway: false },
  away: { size: 10, isAway: true },
}

const isSleeper = (id: number): boolean => id % 3 === 0

async function load(world: World<Hub>, home: Home, isOver: () => boolean): Promise<void> {
  const count = home.devices.length
  const startedAt = world.now()
  for (let done = 0; !isOver(); await world.sleep(LOAD_STEP_MS))
    for (const due = ((world.now() - startedAt) / PERIOD_MS[count / DEVICES]) * count; done < due; done += 1)
      home.exchange(done % count)
}

async function restartAll(
  world: World<Hub>,
  home: Home,
  servers: readonly Server[],
  awayMs: number,
): Promise<void> {
  await world.sleep(WARM_UP_MS)
  for (const [index, name] of HUBS.entries()) {
    home.isHubClosing = true
    await world.stop(name)
    home.isHubClosing = false
    await world.sleep(awayMs)
    await world.start([name])
    // Any program may have taken the former port. So the clients learn the new one, as if by DNS.
    servers[index].port = await world.ask(name, 'serve', {})
    await world.sleep(SETTLE_MS)
  }
}

function figuresOf(what: string, ledger: Ledger): Figure[] {
  return [
    figure(`${what} acknowledged`, ledger.acknowledged.size, ['at least', 10 * DEVICES]),
    figure(`${what} never acknowledged`, ledger.open, ['exactly', 0]),
    figure(`${what} acknowledged, but lost`, ledger.lost, ['exactly', 0]),
    reported(`${what} doubled`, ledger.doubled),
  ]
}

async function plan(world: World<Hub>, clients: Devices, variant: Variant): Promise<Figure[]> {
  const { size, isAway } = variant
  const servers = (await serveAll(world, HUBS)).map((port) => ({ host: HOST, port }))
  const home = new Home(world, clients, {
    servers,
    devices: DEVICES * size,
    subscriptions: SUBSCRIPTIONS * size,
    isBalanced: isAway,
    avoidsWills: isAway,
  })
  const { controller, devices, states, commands } = home
  const ids = [...devices.keys()]
  await home.startController()
  const granted = home.granted.size
  for (let at = 0; at < ids.length; at += CONNECTING_AT_A_TIME)
    await Promise.all(ids.slice(at, at + CONNECTING_AT_A_TIME).map((id) => home.wake(id)))

  let isOver = false
  await Promise.all([
    restartAll(world, home, servers, isAway ? AWAY_MS : 0).finally(() => {
      isOver = true
    }),
    load(world, home, () => isOver),
    ...ids.filter(isSleeper).map((id) => home.sleepAndWake(id, () => isOver)),
  ])
  // A backlog that still shrinks is late, not lost.
  const missing = (): number => states.open + states.lost + commands.open + commands.lost
  for (let before = Number.POSITIVE_INFINITY; missing() < before; ) {
    before = missing()
    await until(world, LATE_MS, () => missing() === 0)
  }
  const retained = await clients.retained(servers[0].port, 'status/#')

  const awake = devices.filter((_, id) => !isSleeper(id))
  const away = awake.flatMap(({ absences }) => absences.map(({ from, to }) => to - from))
  const sessionsLost = [controller, ...devices].reduce((sum, each) => sum + each.sessionsLost, 0)
  const online = [...retained.values()].filter((value) => value === 'online')
  const offline = devices.filter((each) => (isAway ? each.wills.length > 0 : each.hasFalseWill))
  return [
    figure('subscriptions of the controller', granted, ['exactly', SUBSCRIPTIONS * size]),
    ...figuresOf('states', states),
    ...figuresOf('commands', commands),
    figure('connections that found no session', sessionsLost, ['exactly', 0]),
    figure('returns of devices that stay awake', away.length, ['at least', awake.length]),
    reported('returns after more than 5 s', away.filter((ms) => ms > GRACE_MS).length),
    figure('devices wrongly shown as offline', offline.length, ['exactly', 0]),
    figure('retained as online at the end', online.length, ['exactly', devices.length]),
  ]
}

export const hubRestart: readonly Workload<Hub>[] = Object.entries(VARIANTS).map(([name, variant]) => ({
  name: `hub-restart/${name}`,
  // The seed has no endpoint.
  nodes: variant.isAway ? HUBS : ['seed', ...HUBS],
  isSecure: variant.isAway,
  seeds: 0,
  program: hub,
  plan: withDevices((world, clients) => plan(world, clients, variant)),
}))
