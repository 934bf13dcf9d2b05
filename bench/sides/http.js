/**
 * Plain HTTP/1.1: servers of node:http, and a pool of undici for each, whose connections stay open. Objects
 * travel as JSON. The client knows all addresses and takes the servers in turn.
 */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { Pool } from 'undici'
import { bodyOf, check } from '../bodies.js'
import { work } from '../load.js'

export async function startServer({ servers, secrets }, index) {
  const answer = (request, response) => {
    const chunks = []
    request.on('data', (chunk) => chunks.push(chunk))
    request.on('end', () => {
      const body = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks)
      if (request.url === '/job') work(index).then(() => response.end())
      else response.end(request.url === '/json' ? JSON.stringify(JSON.parse(body)) : body)
    })
  }
  const keys = secrets && { key: readFileSync(secrets.keyFile), cert: readFileSync(secrets.certFile) }
  const server = keys ? https.createServer(keys, answer) : http.createServer(answer)
  // The connections must outlast the turns of the other sides.
  server.keepAliveTimeout = 600_000
  const [host, port] = servers[index].address.split(':')
  await once(server.listen(Number(port), host), 'listening')
}

export async function startClient({ servers, secrets }) {
  const options = secrets && { connect: { ca: readFileSync(secrets.certFile) } }
  const pools = servers.map(({ address }) => new Pool(`${secrets ? 'https' : 'http'}://${address}`, options))
  let turn = 0
  const post = async (path, body) => {
    turn = (turn + 1) % pools.length
    return (await pools[turn].request({ method: 'POST', path, body })).body
  }
  return (scenario) => {
    const body = bodyOf(scenario)
    switch (scenario.kind) {
      case 'request':
      case 'service':
        if (scenario.object)
          return async () => check(await (await post('/json', JSON.stringify(body))).json(), body)
        return async () => check(await (await post('/bytes', body)).bytes(), body)
      case 'jobs':
        return async () => (await post('/job')).dump()
    }
  }
}
