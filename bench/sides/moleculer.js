/**
 * Moleculer with its TCP transporter, which needs no broker either. The nodes know each other from a list of
 * addresses. Bytes travel as texts, because its default serializer is JSON. Its broadcasts have no replies, so
 * they are left out.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { ServiceBroker } from 'moleculer'
import { bodyOf, check } from '../bodies.js'
import { oneWay, work } from '../load.js'

export const CLIENT = 'bench'

export async function start({ client, servers }, nodeID, services = []) {
  const urls = [`${client}/${CLIENT}`, ...servers.map(({ name, address }) => `${address}/${name}`)]
  const options = {
    udpDiscovery: false,
    urls,
    useHostname: false,
    gossipPeriod: 1,
    maxPacketSize: 8 * 1024 * 1024,
  }
  // Without this, it ignores `retries`.
  const retryPolicy = { enabled: true, retries: 0 }
  const transporter = { type: 'TCP', options }
  const broker = new ServiceBroker({ nodeID, logger: false, retryPolicy, transporter })
  for (const service of services) broker.createService(service)
  await broker.start()
  return broker
}

export async function startServer(places, index) {
  let arrived = 0
  const service = {
    name: 'bench',
    actions: {
      echo: ({ params }) => params,
      count: () => arrived,
      job: () => work(index),
    },
    events: {
      'bench.sink': () => {
        arrived += 1
      },
    },
  }
  await start(places, places.servers[index].name, [service])
}

export async function startClient(places) {
  const broker = await start(places, CLIENT)
  const known = () => broker.registry.getActionEndpoints('bench.echo')?.count() ?? 0
  while (known() < places.servers.length) await pause(50)
  const countOf = ({ name }) => broker.call('bench.count', {}, { nodeID: name })
  const askArrived = async () => Math.min(...(await Promise.all(places.servers.map(countOf))))
  return ({ kind, bytes, object, batch, idempotent, timeout }) => {
    const body = object ? bodyOf({ object }) : bodyOf({ bytes }).toString('latin1')
    switch (kind) {
      case 'request':
      case 'service': {
        // It writes into the options, so each call has its own.
        const options = () => timeout && { timeout, retries: idempotent ? 3 : 0 }
        return async () => check((await broker.call('bench.echo', { body }, options())).body, body)
      }
      case 'jobs':
        return () => broker.call('bench.job', {})
      case 'one-way':
        return oneWay(() => broker.emit('bench.sink', { body }), askArrived, batch)
      case 'publish':
        return oneWay(() => broker.broadcast('bench.sink', { body }), askArrived, batch)
    }
  }
}
