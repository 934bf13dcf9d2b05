/** How the caller of a cell behaves: what it asks for, how often, and how long it waits. */

/** The time between two operations. A client sleeps after 5 s without one. */
export const PACES_MS = { rare: 6000, steady: 500, frequent: 20 }

const abortedAfter = (ms) => (sim, host) => {
  const controller = new AbortController()
  sim.after(ms, () => controller.abort(), host)
  return { signal: controller.signal }
}

/** The options of one operation. `host` is the simulated process that makes it. */
export const PATIENCES = {
  default: () => ({}),
  'deadline-150': () => ({ deadline: 150 }),
  'deadline-1000': () => ({ deadline: 1000 }),
  'deadline-1500': () => ({ deadline: 1500 }),
  'timeout-300': () => ({ timeout: 300, retries: 0 }),
  'signal-500': abortedAfter(500),
}
export const IMPATIENT = Object.keys(PATIENCES).filter((name) => name !== 'default')

async function readAll(stream) {
  for await (const _ of stream);
}

async function broadcast(caller, options) {
  const { ok } = await (caller.broadcast?.('work', 1, options) ?? caller.message(1, options))
  if (!ok) throw new Error('the broadcast is not ok')
}

/** The store and `send` take only some of a call's limits. */
const storeLimits = ({ retries: _, ...limits }) => limits
const shortest = ({ deadline, timeout }) => deadline ?? timeout

/** The operations of a member or client. `id` differs for each one. */
export const OPERATIONS = {
  named: (caller, options) => caller.call('work', 1, { ...options, to: 'w1' }),
  any: (caller, options) => caller.call('work', 1, options),
  idempotent: (caller, options) => caller.call('work', 1, { ...options, idempotent: true }),
  nested: (caller, options) => caller.call('front', 1, options),
  stream: (caller, options) => readAll(caller.stream('items', 1, options)),
  send: (caller, options) =>
    caller.send('work', 1, { to: 'w1', timeout: shortest(options), signal: options.signal }),
  broadcast,
  get: (caller, options) => caller.store.get('key', storeLimits(options)),
  put: (caller, options) => caller.store.put('key', 1, storeLimits(options)),
  lock: (caller, options, id) =>
    caller.store.lock(`lock-${id}`, () => {}, { wait: shortest(options), signal: options.signal }),
  add: (caller, { signal }) => caller.jobs.add('job', 1, { signal }),
}
export const STORE_OPERATIONS = ['get', 'put', 'lock', 'add']
