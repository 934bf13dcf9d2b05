// A worker for containers and services: it joins the mesh, shows its health, and finishes its work when it is
// stopped.
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'zmqnet'
import { serveHttp } from 'zmqnet/http'

const { SEED = 'workers:7001', BIND = '*:7001', HTTP_HOST = '0.0.0.0', HTTP_PORT = '9100' } = process.env

const node = await createNode({
  name: 'worker-*', // each process gets a unique ending
  network: 'farm',
  bind: BIND,
  seeds: [SEED],
  insecure: !BIND.startsWith('127.'), // or an invitation, see docs/reference/security.md
})
node.handle('square', async (number) => {
  await sleep(20) // the work
  return number ** 2
})
const { url } = await serveHttp(node, { host: HTTP_HOST, port: Number(HTTP_PORT) })
console.log(`${node.name} at ${node.address}, ${url}`)
// Others get no new work to this node from now on. What it has accepted may take 20 s.
process.once('SIGTERM', () => node.close({ drain: 20_000 }))
