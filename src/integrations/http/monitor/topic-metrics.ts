/**
 * Metrics for a node's subscriptions, groups and MQTT endpoint. They are derived from the node's statistics,
 * so they match the dashboard.
 */

import * as client from 'prom-client'
import type { Node } from '../../../assembly.ts'
import { groupBy } from '../../../base/group-by.ts'
import { sum } from '../../../monitor/work.ts'
import type { NodeStats } from '../../../node/facades/reports.ts'
import { hostOf } from '../../../node/host.ts'

/** Caps label cardinality, because a counter's series last until the process exits. */
const MAX_FILTERS = 100
const OTHER_FILTER = '(other)'

const MQTT_COUNTERS = {
  received: ['messages_received', 'Messages that devices have published'],
  sent: ['messages_sent', 'Messages that were sent to devices'],
  refused: ['refused', 'Connections and subscriptions of devices that were refused'],
  dropped: ['dropped', 'Messages that a limit of the endpoint has dropped'],
  gaps: ['gaps', 'Gaps in the messages from the mesh, of which devices cannot be told'],
} as const

type Group = NonNullable<NodeStats['groups']>[number]

const GROUP_METRICS: readonly (readonly [name: string, help: string, of: (group: Group) => number])[] = [
  ['members', 'Members of a group that this node leads', ({ workers }) => workers.length],
  ['keepers', 'Keepers of the group', ({ keepers }) => keepers.length],
  ['waiting_messages', 'Messages that wait for a member', ({ waiting }) => waiting],
  ['running_messages', 'Messages that members have now', ({ running }) => running],
  ['oldest_seconds', 'The age of the oldest message that waits or runs', ({ oldestMs }) => oldestMs / 1000],
  ['handled_messages_total', 'Messages that members have handled', ({ handled }) => handled],
  ['failed_messages_total', 'Messages whose handler has failed', ({ failed }) => failed],
]

/**
 * Counts gaps from events, because the statistics omit closed subscriptions and a counter must not decrease.
 */
export function countGaps(node: Node, registry: client.Registry): void {
  const counter = (name: string, help: string) =>
    new client.Counter({ name: `zmqnet_${name}_total`, help, labelNames: ['filter'], registers: [registry] })
  const gaps = counter('subscription_gaps', 'Gaps that the subscriptions of this node have had')
  const missed = counter('subscription_missed_messages', 'Messages in those gaps, as far as that is known')
  const losses = counter(
    'subscription_losses',
    'Gaps since the first scrape, without those of expired messages',
  )
  const filters = new Set<string>()
  const add = (
    filter: string,
    counts: { readonly gaps: number; readonly missed: number },
    isLoss = false,
  ): void => {
    if (filters.size < MAX_FILTERS) filters.add(filter)
    const labels = { filter: filters.has(filter) ? filter : OTHER_FILTER }
    gaps.inc(labels, counts.gaps)
    losses.inc(labels, Number(isLoss))
    missed.inc(labels, counts.missed)
  }
  for (const subscription of hostOf(node).meter.figures().subscriptions)
    add(subscription.filter, subscription)
  node.on('topic:gap', ({ filter, first, last = first, reason }) => {
    const count = first === undefined || last === undefined ? 0 : last - first + 1
    add(filter, { gaps: 1, missed: count }, reason !== 'expired')
  })
}

/** Returns a snapshot of the current values. MQTT series exist only if the node has an MQTT endpoint. */
export function measureTopics(node: Node): client.Registry {
  const registry = new client.Registry()
  const { subscriptions, groups = [], mqtt } = hostOf(node).meter.figures()
  measureSubscriptions(subscriptions, registry)
  if (groups.length > 0) measureGroups(groups, registry)
  if (mqtt === undefined) return registry
  const registers = [registry]
  new client.Gauge({ name: 'zmqnet_mqtt_devices', help: 'Connected MQTT devices', registers }).set(
    mqtt.devices,
  )
  for (const [key, [name, help]] of Object.entries(MQTT_COUNTERS)) {
    const counter = new client.Counter({ name: `zmqnet_mqtt_${name}_total`, help, registers })
    counter.inc(mqtt[key as keyof typeof MQTT_COUNTERS])
  }
  return registry
}

/** Only a group's leader exports its series, so a sum over all nodes counts each group once. */
function measureGroups(groups: readonly Group[], registry: client.Registry): void {
  const common = { labelNames: ['group', 'filter'], registers: [registry] }
  for (const [name, help, of] of GROUP_METRICS) {
    const options = { name: `zmqnet_group_${name}`, help, ...common }
    const metric = name.endsWith('_total') ? new client.Counter(options) : new client.Gauge(options)
    for (const group of groups) metric.inc({ group: group.name, filter: group.filter }, of(group))
  }
}

function measureSubscriptions(subscriptions: NodeStats['subscriptions'], registry: client.Registry): void {
  const gauge = (name: string, help: string) =>
    new client.Gauge({ name: `zmqnet_${name}`, help, labelNames: ['filter'], registers: [registry] })
  const waiting = gauge('subscription_waiting_messages', 'Messages that wait for the handler')
  const behind = gauge('subscription_behind_seconds', 'How long the next message has waited')
  const stuck = gauge('subscriptions_stuck', 'Subscriptions that have taken no message for 10 s')
  for (const [filter, alike] of groupBy(subscriptions, (one) => one.filter)) {
    const count = sum(alike, (one) => one.waiting)
    waiting.set({ filter }, count)
    behind.set({ filter }, Math.max(...alike.map(({ behindMs }) => behindMs)) / 1000)
    stuck.set({ filter }, alike.filter(({ isStuck }) => isStuck).length)
  }
}
