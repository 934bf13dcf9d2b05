/**
 * Counts the round trips that an operation takes, in the simulator of any release. All hosts are equally far
 * apart, and links have no limit. Each cell is a fresh mesh, after one operation as warm-up.
 */

const ROUND_TRIP_MS = 40

async function readAll(items): Promise<void> {
  for await (const _ of items);
}

async function completeJob({ jobs }, verb: string) {
  return await jobs.result(verb, (await jobs.add(verb, 1)).id)
}

/** `handled(n)` resolves when a handler has got the message `n`. */
export const OPERATIONS = {
  'call by name': (party) => party.call('echo', 1, { to: 'bravo' }),
  'call to any': (party) => party.call('echo', 1),
  'call, 1,000 slots': (party) => party.call('limited', 1),
  send: (party) => party.send('echo', 1, { to: 'bravo' }),
  broadcast: (party) => (party.broadcast ? party.broadcast('echo', 1) : party.message('text')),
  'stream of 10 items': (party) => readAll(party.stream('items')),
  'publish until all': (party) => party.publish('news', 1, { until: 'all' }),
  'publish until group': (party) => party.publish('orders', 1, { until: { group: 'shop' } }),
  'publish, retained': (party, n) => party.publish(`state/${n}`, 1, { retain: true }),
  'event, delivered': (party, n, handled) => Promise.all([handled(n), party.publish('events', n)]),
  'backlog, 100 slots': (party, n, handled) => Promise.all([handled(n), party.publish('mails', n)]),
  get: (party, n) => party.store.get(`key/${n}`),
  list: (party, n) => party.store.list(`none/${n}/`),
  put: (party, n) => party.store.put(`key/${n}`, 1),
  'increment of one key': (party) => party.store.increment('count'),
  'lock and release': (party, n) => party.store.lock(`lock/${n}`, () => 1),
  'add a job': (party) => party.jobs.add('echo', 1),
  'job, completed': (party) => completeJob(party, 'echo'),
  'job, 100 slots': (party) => completeJob(party, 'narrow'),
}

/** Who makes the operations, and how many in all. */
export const COLUMNS = [
  ...[1, 100, 1000].map((count) => ({ clients: 0, count })),
  ...[1, 100, 1000].map((count) => ({ clients: 1, count })),
  ...[100, 1000].map((count) => ({ clients: 100, count })),
]

/** Starts the workers on "bravo". The keeper on "center" leads the group "mail", so its worker is remote. */
async function serve(sim) {
  const [bravo, center] = ['bravo', 'center'].map((name) => sim.node(name))
  const waiting = new Map<number, () => void>()
  const onMessage = (n: number) => waiting.get(n)()
  for (const node of [bravo, center]) node.handle('echo', (body) => body)
  bravo.handle('limited', (body) => body, { concurrency: 1000 })
  bravo.handle('narrow', (body) => body, { concurrency: 100 })
  bravo.handle('items', async function* () {
    yield* Array(10).keys()
  })
  center.keepFor('mails', { group: 'mail' })
  await sim.run(3000)
  await sim.settle(bravo.subscribe('news', () => {}))
  await sim.settle(bravo.subscribe('events', onMessage))
  await sim.settle(bravo.subscribe('orders', () => {}, { group: 'shop', concurrency: 1000 }))
  await sim.settle(bravo.subscribe('mails', onMessage, { group: 'mail', concurrency: 100 }))
  return (n: number) => new Promise<void>((resolve) => waiting.set(n, resolve))
}

async function measureCell({ simulate }, operate, { clients, count }): Promise<number> {
  const delayMs = [ROUND_TRIP_MS / 2, ROUND_TRIP_MS / 2]
  const nodes = ['alpha', 'bravo', 'center']
  const sim = await simulate({ seed: 1, nodes, store: ['center'], jobs: ['center'], network: { delayMs } })
  try {
    const handled = await serve(sim)
    const parties = clients === 0 ? [sim.node('alpha')] : []
    while (parties.length < clients) parties.push(await sim.client('alpha'))
    await sim.run(3000)
    await sim.settle(operate(parties[0], -1, handled))
    await sim.run(1000)
    const startedAt = sim.now
    const all = Array.from({ length: count }, (_, n) => operate(parties[n % parties.length], n, handled))
    const ended = Promise.all(all).then(() => sim.now)
    return Math.round((10 * ((await sim.settle(ended, 600_000)) - startedAt)) / ROUND_TRIP_MS) / 10
  } finally {
    await sim.close()
  }
}

/** Returns the round trips of each column. Rejects if an operation fails. */
export async function measureRow(simulator, name: string): Promise<number[]> {
  const cells: number[] = []
  for (const column of COLUMNS) cells.push(await measureCell(simulator, OPERATIONS[name], column))
  return cells
}
