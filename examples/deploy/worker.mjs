// A worker for containers and services: it joins the mesh, shows its health, and finishes its work when it is
// stopped. ZMQNET_INVITE names the file of its invitation. Without one, it refuses to listen on the network.
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'zmqnet'
import { serveHttp } from 'zmqnet/http'

const { SEEDS, BIND = '*:7001', HTTP_HOST = '0.0.0.0', HTTP_PORT = '9464' } = process.env

const node = await createNode({
  name: 'worker-*', // each process gets a unique suffix
  bind: BIND,
  seeds: SEEDS?.split(','), // by default, those in the invitation
  closeOnSignals: true, // accepted work may take 20 s
})
node.handle('square', async (number) => {
  await sleep(20) // the work
  return number ** 2
})
const { url } = await serveHttp(node, { host: HTTP_HOST, port: Number(HTTP_PORT) })
console.log(`${node.name} at ${node.address}, ${url}`)
