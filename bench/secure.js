/**
 * What a secure mesh costs: its rate beside a plain one, and the p99 of requests while somebody with the gate
 * key sends 300 greetings a second that are refused. Run it after `npm run build`.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { fileURLToPath } from 'node:url'
import { Authority, createNode } from '../dist/library/index.js'
import { readInvite } from '../dist/src/node/invite.js'
import { realWorld } from '../dist/src/node/real-world.js'
import { helloOf } from '../dist/src/peers/identity.js'
import { contentOf, pack } from '../dist/src/wire/batch.js'
import { measure } from './load.js'
import { Results } from './table.js'

const LAPS = 7
const LAP_MS = 2000
const GREETINGS_PER_SECOND = 300
const BODY = Buffer.alloc(64)
const LOCAL = { network: 'bench', bind: '127.0.0.1:0' }

/** Runs `serve` or `attack` in a process of its own. */
async function start(order) {
  const child = fork(fileURLToPath(import.meta.url), ['child'])
  child.send(order)
  const [address] = await once(child, 'message', { signal: AbortSignal.timeout(20_000) })
  return { child, address }
}

async function serve(options) {
  const node = await createNode({ ...LOCAL, ...options })
  node.handle('echo', (body) => body)
  return node.address
}

/** Each greeting has a valid certificate and the signature for another connection. That costs the most. */
function attack({ invite, address, isRedialing }) {
  // A real attacker has a machine of its own.
  setPriority(constants.priority.PRIORITY_LOW)
  const security = readInvite('node', { invite }, {})
  const world = realWorld()
  const self = { name: 'attacker', role: 'node', incarnation: 1, network: 'bench', maxBodyBytes: 2 ** 20 }
  const proof = security.credentials(world).greet(address.split('@')[0], BODY, contentOf(helloOf(self, '')))
  const frames = pack(0, [{ kind: 'signed-hello', ...proof }])
  const nothing = () => {}
  const greet = (connection) => transport.send(connection, frames, nothing)
  const receive = (connection) => isRedialing && transport.hangUp(connection)
  const transport = world.transport(
    { up: greet, receive, down: nothing, fault: nothing },
    security.transportKeys(),
  )
  const dial = () => transport.dial([address.replace('@', '@tcp://')])
  const first = dial()
  let dueAt = performance.now()
  const next = () => {
    if (isRedialing) dial()
    else greet(first)
    dueAt += 1000 / GREETINGS_PER_SECOND
    setTimeout(next, Math.max(0, dueAt - performance.now()))
  }
  next()
  return ''
}

async function startMesh(secret) {
  const { address } = await start({ serve: { name: 'attacked', ...secret } })
  await start({ serve: { name: 'other', seeds: [address], ...secret } })
  const node = await createNode({ ...LOCAL, name: 'bench', seeds: [address], ...secret })
  await node.ready()
  const load = (to, inFlight) => measure(() => node.call('echo', BODY, { to }), { inFlight }, LAP_MS)
  const refused = async () =>
    (await node.call('zmqnet.status', undefined, { to: 'attacked' })).counters.impostors
  return { address, load, refused }
}

async function main() {
  const { line: invite } = Authority.create('bench').invite('*')
  const secure = { name: 'secure', ...(await startMesh({ invite })) }
  const plain = { name: 'plain', ...(await startMesh({})) }
  const rates = new Results([secure, plain])
  for (let lap = 0; lap < LAPS; lap += 1)
    for (const side of [secure, plain])
      rates.add('request 64 B, 100 in flight', side, (await side.load('attacked', 100)).perSecond)
  const sides = [
    { name: 'no attack' },
    { name: 'one connection', isRedialing: false },
    { name: 'new connections', isRedialing: true },
  ]
  const times = new Results(sides)
  for (let lap = 0; lap < LAPS; lap += 1) {
    for (const side of sides) {
      const { isRedialing } = side
      const attacker =
        side === sides[0]
          ? undefined
          : await start({ attack: { invite, address: secure.address, isRedialing } })
      const before = await secure.refused()
      for (const to of ['other', 'attacked'])
        times.add(`p99 of requests to the ${to} node`, side, (await secure.load(to, 1)).p99Ms, {
          unit: 'ms',
          lessIsBetter: true,
        })
      const count = (await secure.refused()) - before
      if (attacker !== undefined && count < (GREETINGS_PER_SECOND * 2 * LAP_MS) / 1000)
        throw new Error(`Only ${count} greetings were refused`)
      attacker?.child.kill()
    }
  }
  process.stdout.write(`${rates}\n\n${times}\n`, () => process.exit())
}

if (process.argv[2] === 'child') {
  process.on('disconnect', () => process.exit())
  process.once('message', async (order) =>
    process.send(order.serve ? await serve(order.serve) : attack(order.attack)),
  )
} else await main()
