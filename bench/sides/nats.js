/**
 * NATS: a nats-server of our own, which the first server process starts, and its Node.js client at both ends.
 * A broadcast is one request to a subject that all servers listen to, and ends when all have replied.
 * Objects travel as JSON, on subjects of their own.
 */

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@nats-io/transport-node'
import { bodyOf, check } from '../bodies.js'
import { oneWay, work } from '../load.js'

const TIMEOUT_MS = 10_000

/** Ends with this process. `settingsOf` gets a temporary folder, and returns more lines of configuration. */
export function startBroker({ client: address, secrets }, settingsOf = () => '') {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
  const config = join(folder, 'nats.conf')
  const tls = secrets ? `tls { cert_file: '${secrets.certFile}', key_file: '${secrets.keyFile}' }` : ''
  // By default a body has at most 1 MB.
  writeFileSync(config, `max_payload: 8MB\n${tls}\n${settingsOf(folder)}\n`)
  const [host, port] = address.split(':')
  const broker = spawn('nats-server', ['-a', host, '-p', port, '-c', config], { stdio: 'ignore' })
  process.once('SIGTERM', () => process.exit())
  process.on('exit', () => {
    broker.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true })
  })
  return broker
}

/** Waits for the broker, which may still be starting. `noAsyncTraces` saves the cost of stack traces. */
export function open({ client: address, secrets }) {
  const patience = { waitOnFirstConnect: true, maxReconnectAttempts: 200, reconnectTimeWait: 100 }
  const tls = secrets && { tls: { caFile: secrets.certFile } }
  return connect({ servers: address, ...tls, noAsyncTraces: true, ...patience })
}

export async function startServer(places, index) {
  if (index === 0) startBroker(places)
  const connection = await open(places)
  let arrived = 0
  const reply = (subject, replyTo, queue) => {
    connection.subscribe(subject, { queue, callback: (_, message) => message.respond(replyTo(message)) })
  }
  reply('echo', ({ data }) => data)
  reply('count', () => String(arrived))
  reply('any', ({ data }) => data, 'all')
  reply('echo.json', (message) => JSON.stringify(message.json()))
  reply('any.json', (message) => JSON.stringify(message.json()), 'all')
  const callbackOfJob = (_, message) => work(index).then(() => message.respond())
  connection.subscribe('job', { queue: 'all', callback: callbackOfJob })
  const callback = () => {
    arrived += 1
  }
  connection.subscribe('sink', { callback })
  connection.subscribe('sink.json', { callback: (_, message) => callback(message.json()) })
  await connection.flush()
}

export async function startClient(places) {
  const connection = await open(places)
  const count = places.servers.length
  /** Asks all servers. */
  const askAll = async (subject, body) => {
    const replies = []
    const options = { strategy: 'count', maxMessages: count, maxWait: TIMEOUT_MS }
    for await (const reply of await connection.requestMany(subject, body, options)) replies.push(reply)
    if (replies.length !== count) throw new Error(`Only ${replies.length} replies`)
    return replies
  }
  const ask = (subject, body) => connection.request(subject, body, { timeout: TIMEOUT_MS })
  return ({ kind, bytes, object, batch }) => {
    const body = bodyOf({ bytes, object })
    switch (kind) {
      case 'request':
      case 'service': {
        const subject = `${kind === 'request' ? 'echo' : 'any'}${object ? '.json' : ''}`
        if (object) return async () => check((await ask(subject, JSON.stringify(body))).json(), body)
        return async () => check((await ask(subject, body)).data, body)
      }
      case 'jobs':
        return () => connection.request('job', '', { timeout: TIMEOUT_MS })
      case 'one-way':
      case 'publish': {
        const askArrived = async () =>
          Math.min(...(await askAll('count')).map((reply) => Number(reply.string())))
        if (object)
          return oneWay(() => connection.publish('sink.json', JSON.stringify(body)), askArrived, batch)
        return oneWay(() => connection.publish('sink', body), askArrived, batch)
      }
      case 'broadcast':
        return async () => {
          for (const { data } of await askAll('echo', body)) check(data, body)
        }
    }
  }
}
