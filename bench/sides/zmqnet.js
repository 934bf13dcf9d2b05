/**
 * zmqnet itself, from any build: the one of this checkout, or that of another one. Builds before and after
 * the verb became the first argument of every operation are both supported, so that they can be compared.
 */

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bodyOf, check } from '../bodies.js'
import { numbered, oneWay, work } from '../load.js'

const CLIENT = 'bench'

const load = (build) => import(pathToFileURL(join(build, 'dist', 'library', 'index.js')).href)

const optionsOf = ({ client, servers, secrets }) => ({
  ...(secrets && { network: 'bench', ...secrets }),
  peers: { peers: [{ name: CLIENT, address: client }, ...servers] },
})

export async function startServer(places, index, build) {
  const { createNode } = await load(build)
  const node = await createNode({ name: places.servers[index].name, ...optionsOf(places) })
  node.handle('echo', (body) => body)
  let arrived = 0
  const count = () => {
    arrived += 1
  }
  node.handle('sink', count)
  node.handle('count', () => arrived)
  node.handle('job', (job) => work(index, job))
  // Older builds have no topics, and idle nodes of two builds must do the same.
  if (places.idle) return
  await node.subscribe?.('topic', count)
  await node.subscribe?.('greeting', () => {})
}

export async function startClient(places, build) {
  const { createNode, connect } = await load(build)
  const node = await createNode({ name: CLIENT, ...optionsOf(places) })
  await node.ready(30_000)
  const [{ name: to }] = places.servers
  const verbFirst = typeof node.call === 'function'
  const request = verbFirst
    ? (verb, body, to) => node.call(verb, body, { to })
    : (verb, body, to) => node.request(to, verb, body)
  const countOf = ({ name }) => request('count', null, name)
  const askArrived = async () => Math.min(...(await Promise.all(places.servers.map(countOf))))
  const send = verbFirst ? (body) => node.send('sink', body, { to }) : (body) => node.send(to, 'sink', body)
  let client
  return async ({ kind, bytes, object, batch, idempotent }) => {
    const body = bodyOf({ bytes, object })
    switch (kind) {
      case 'request':
        return async () => check(await request('echo', body, to), body)
      case 'service':
        // Older builds need the name of a server.
        if (typeof node.services !== 'function') return undefined
        return async () => check(await node.call('echo', body), body)
      case 'jobs':
        return typeof node.services === 'function' ? () => node.call('job') : undefined
      case 'numbered':
        return numbered((job) => node.call('job', job, { idempotent }))
      case 'client': {
        client ??= await connect(to, optionsOf(places))
        const ask = verbFirst ? () => client.call('echo', body, { to }) : () => client.request('echo', body)
        return async () => check(await ask(), body)
      }
      case 'one-way':
        return oneWay(() => send(body), askArrived, batch)
      case 'publish':
        if (node.publish === undefined) return
        // Until all servers have said what they subscribe to.
        while ((await node.publish('greeting', body, { until: 'all' })).acked.length < places.servers.length);
        return oneWay(() => node.publish('topic', body), askArrived, batch)
      case 'broadcast':
        return async () => {
          const { ok, acked } = await node.broadcast('echo', body, { timeout: 10_000 })
          if (!ok || acked.length !== places.servers.length) throw new Error(`Only ${acked.length} replies`)
        }
    }
  }
}
