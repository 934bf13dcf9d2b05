/**
 * The figures, one line each. All sides get the same list; a side leaves out what it does not offer.
 *
 * - `request`: send a body to one server and wait until the same body comes back
 * - `service`: the same, when any server may answer: each system chooses one
 * - `jobs`: any server may do a job, which takes 20 ms at four of them and 300 ms at the last one. The ideal rate is
 *   800 jobs/s
 * - `slowing`: 3,000 quick calls to any server, then 300 that block it for 5 ms. Only the slow ones count
 * - `client`: the same as `request`, from a program that is connected to one node and is no member of the mesh
 * - `stream`: read items from a generator of one server
 * - `one-way`: messages without a reply, which count when the handler of the server has them
 * - `broadcast`: ask all servers and wait for all replies
 * - `publish`: messages on one topic to which all servers subscribe, which count when all handlers have them
 */

/**
 * @typedef {object} Scenario
 * @property {string} title
 * @property {string} kind One of those above.
 * @property {number} [bytes] Size of the body, when it is bytes.
 * @property {string} [object] Else the name of an object in bodies.js.
 * @property {number} inFlight Operations that are under way at the same time.
 * @property {number} servers
 * @property {number} warmUp Calls or messages in each lap of the warm-up.
 * @property {boolean} [waits] Its handlers wait, so one lap is the whole warm-up.
 * @property {boolean} [isTimed] Each call is timed, although several are in flight.
 * @property {string} [group] Scenarios with the same servers and the same group share their processes.
 * @property {string} [after] The title of a scenario that always runs before, as a part of the warm-up.
 * @property {number} [coldCalls] No warm-up: a lap is the first calls of new processes.
 * @property {number} [timeout] An option of each call, as is `idempotent`.
 * @property {Scenario} [behind] One such operation is always under way between the same two processes.
 * @property {number} [batch] Messages in one operation.
 * @property {number} [everyMs] Only the times are measured, at this pace.
 * @property {Scenario} [halfOf] The load is half of what the slowest side reaches in this scenario.
 * @property {number} [perSecond] An open loop at this rate. Only the times are measured.
 * @property {boolean} [isBehindGateway] The client is an HTTP server that makes one call for each request.
 * @property {boolean} [isSecure] All sides encrypt; those that cannot are left out.
 * @property {boolean} [isIdle] Nothing is sent. The figure is the share of a core that one node takes.
 * @property {number} [leastMs] The figure means nothing when it is taken for a shorter time.
 */

const KIB = 1024

/** One-way messages go in batches, because most sides cannot report the arrival of a single one. */
const BATCH = 500

/** V8 has compiled the path of a call after about twice as many calls in a process. */
const WARM = 5000

const request = (size, bytes, inFlight, warmUp = WARM) => {
  const title = `request ${size}, ${inFlight} in flight`
  return { title, kind: 'request', bytes, inFlight, servers: 1, warmUp }
}

/** Large bodies change how V8 sizes the heap, so they have processes of their own. */
const large = (mebibytes) => ({
  ...request(`${mebibytes} MiB`, mebibytes * KIB * KIB, 2, 40 / mebibytes),
  group: 'large',
  leastMs: mebibytes === 1 ? 300 : 500,
})

const behind = (mebibytes) => ({
  ...request('64 B', 64, 100),
  title: `small calls behind ${mebibytes} MiB`,
  ...{ behind: large(mebibytes), group: 'large', perSecond: 200, leastMs: 1000 },
})

const ORDER = { object: 'order' }

const service = (servers) => {
  const title = `request 64 B, 100 in flight, to any of ${servers}`
  return { title, kind: 'service', bytes: 64, inFlight: 100, servers, warmUp: 2 * WARM * servers }
}

const farm = (what) => ({
  ...service(7),
  title: `farm of 7, ${what}`,
  isTimed: true,
  after: service(7).title,
})

const broadcast = (servers, inFlight) => {
  const title = `broadcast 64 B to ${servers}, ${inFlight} in flight`
  return { title, kind: 'broadcast', bytes: 64, inFlight, servers, warmUp: 2000 }
}

const publish = (size, bytes, servers) => {
  const title = `publish ${size} to ${servers === 1 ? '1 subscriber' : `${servers} subscribers`}`
  // Enough that nobody waits for the network, and less than what makes a subscriber count as slow.
  const inFlight = servers === 1 ? 8 : 2
  const batch = servers === 1 && bytes < KIB ? BATCH : BATCH / 5
  return {
    title,
    kind: 'publish',
    bytes,
    inFlight,
    servers,
    batch,
    warmUp: (batch === BATCH ? 500 : 100) * batch,
  }
}

/** How long it takes until all subscribers have the messages, when the system is not at its limit. */
const paced = (servers) => {
  const halfOf = publish('64 B', 64, servers)
  const title = `publish 64 B to ${servers} at half load`
  // A p99 needs some hundreds of times.
  return { ...halfOf, title, inFlight: 1, everyMs: 10, halfOf, leastMs: 3000 }
}

const idle = (servers) => {
  return { title: `CPU time of an idle node with ${servers} peers`, servers, group: 'idle', isIdle: true }
}

/** @type {readonly Scenario[]} */
export const SCENARIOS = [
  {
    ...request('64 B', 64, 1),
    title: 'cold start: the first 1,000 requests',
    group: 'cold',
    coldCalls: 1000,
  },
  request('64 B', 64, 1),
  request('64 B', 64, 100, 4 * WARM),
  request('64 B', 64, 1000),
  { ...service(1), title: 'request 64 B, 100 in flight, with options', timeout: 10_000, idempotent: true },
  request('4 KiB', 4 * KIB, 1),
  request('4 KiB', 4 * KIB, 100),
  request('64 KiB', 64 * KIB, 8, 2000),
  { ...request('1 KB object', undefined, 100), ...ORDER },
  { ...request('100 KB of records', undefined, 8, 75), object: 'records' },
  large(1),
  large(4),
  behind(1),
  behind(4),
  {
    ...request('', 64 * KIB, 1, 2000),
    title: 'stream of 64 KiB',
    kind: 'stream',
    batch: 200,
    group: 'stream',
  },
  {
    ...request('', undefined, 1, WARM / 2),
    title: 'open loop of 1,000 calls/s, 1 KB object',
    ...{ ...ORDER, perSecond: 1000, leastMs: 500 },
  },
  service(1),
  { ...request('', 64, 100), title: 'client request 64 B, 100 in flight', kind: 'client' },
  { ...request('', 64, 2, 200 * BATCH), title: 'one-way 64 B', kind: 'one-way', batch: BATCH },
  publish('64 B', 64, 1),
  publish('4 KiB', 4 * KIB, 1),
  { ...publish('1 KB object', KIB, 1), ...ORDER },
  paced(1),
  {
    ...request('', undefined, 100),
    title: 'secure mesh, 1 KB object, 100 in flight',
    ...{ ...ORDER, group: 'secure', isSecure: true },
  },
  { ...request('', 64, 1), title: 'secure mesh, 64 B, 1 in flight', group: 'secure', isSecure: true },
  {
    ...request('', undefined, 1, WARM / 2),
    title: 'secure mesh, open loop of 1,000 calls/s, 1 KB object',
    ...{ ...ORDER, perSecond: 1000, leastMs: 500, group: 'secure', isSecure: true },
  },
  { ...broadcast(7, 1), title: 'secure mesh, broadcast 64 B to 7', group: 'secure', isSecure: true },
  { ...large(1), title: 'secure mesh, 1 MiB, 2 in flight', group: 'secure large', isSecure: true },
  {
    title: 'HTTP gateway to 4 workers, 64 connections',
    ...{ kind: 'service', ...ORDER, inFlight: 64, servers: 4, isBehindGateway: true, warmUp: 1.5 * WARM },
  },
  {
    title: 'jobs at 4 fast servers and a slow one',
    ...{ kind: 'jobs', bytes: 64, inFlight: 16, servers: 5, warmUp: 500, waits: true, leastMs: 3000 },
  },
  service(7),
  { ...farm('times of quick calls'), warmUp: WARM },
  { ...farm('a handler that turns slow'), kind: 'slowing', warmUp: 1, waits: true },
  { ...broadcast(7, 1), after: service(7).title },
  { ...broadcast(7, 100), after: service(7).title },
  broadcast(15, 1),
  broadcast(15, 100),
  publish('64 B', 64, 15),
  publish('4 KiB', 4 * KIB, 15),
  paced(15),
  idle(16),
  idle(64),
]
