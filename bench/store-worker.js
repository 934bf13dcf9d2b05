/**
 * One process of store.js: a member of a mesh, a client of etcd3 that uses etcd directly, or a client of
 * Redis. It does what its parent asks. Times are those of the machine's monotonic clock, so that two
 * processes can compare them.
 */

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

const VALUE = randomBytes(64)
const WRITTEN_KEYS = 10_000
const HOT_KEY = 'hot'
const TRANSACTION_KEYS = 100
const MAX_TRIES = 20

const now = () => Number(process.hrtime.bigint()) / 1e6
const keyOf = (index) => `key/${String(index).padStart(7, '0')}`
const together = (count, work) => Promise.all(Array.from({ length: count }, work))

async function engineAt({ dir, hosts, postgres }, root) {
  if (hosts) return (await import(`${root}/dist/library/etcd.js`)).etcdStore({ hosts })
  if (postgres) return (await import(`${root}/dist/library/postgres.js`)).postgresStore({ url: postgres })
  return dir && { dir }
}

async function member({ seeds = [], root = '..', sockets, ...place }) {
  const { createNode } = await import(`${root}/dist/library/index.js`)
  const engine = await engineAt(place, root)
  const node = await createNode({
    network: 'bench-store',
    bind: '127.0.0.1:0',
    seeds,
    store: engine,
    sockets,
  })
  const { store } = node
  await store.get('first', { deadline: 60_000 })
  return {
    address: node.address,
    store,
    put: (key) => store.put(key, VALUE),
    get: async (key) => (await store.get(key))?.value,
    count: (key) => store.increment(key),
    /** Resolves with a function that releases the lock. */
    acquire: (ttl) =>
      new Promise((resolve, reject) => {
        const release = (end) => () => {
          end()
          return ended
        }
        const ended = store.lock('bench', () => new Promise((end) => resolve(release(end))), { ttl })
        ended.catch(reject)
      }),
  }
}

async function direct({ hosts }) {
  const client = new (await import('etcd3')).Etcd3({ hosts, grpcOptions: { 'grpc.enable_http_proxy': 0 } })
  return {
    put: (key) => client.put(key).value(VALUE).exec(),
    async acquire(ttl) {
      const campaign = await client
        .election('bench', ttl / 1000)
        .campaign('worker')
        .wait()
      return () => campaign.resign()
    },
  }
}

async function redis({ url }) {
  const client = (await import('redis')).createClient({ url })
  // It tries again until Redis is there.
  await client.on('error', () => {}).connect()
  return {
    put: (key) => client.set(key, VALUE),
    get: async (key) => (await client.get(key)) ?? undefined,
    count: (key) => client.incr(key),
  }
}

let side
let release

/** On a small machine, filling etcd can keep its members silent for seconds. These writes may be repeated. */
async function commitPatiently(transaction) {
  for (let tries = 1; ; tries += 1) {
    try {
      return await side.store.transaction(transaction, { deadline: 60_000 })
    } catch (error) {
      if (error.code !== 'STORE_UNAVAILABLE' || tries === MAX_TRIES) throw error
    }
  }
}

const ORDERS = {
  async start(options) {
    side = await (options.url ? redis : options.isDirect ? direct : member)(options)
    return side.address
  },

  /** Gives the writes in a second. */
  async write({ ms, inFlight, isUpdate }) {
    const write = isUpdate ? (key) => side.store.update(key, () => VALUE) : side.put
    const startedAt = now()
    let count = 0
    await together(inFlight, async () => {
      while (now() < startedAt + ms) await write(keyOf(count++ % (isUpdate ? inFlight : WRITTEN_KEYS)))
    })
    return (1000 * count) / (now() - startedAt)
  },

  /** Repeats an operation for this time, and gives the count. A get needs the keys of `seed`. */
  async repeat({ operation, ms, inFlight }) {
    const endsAt = now() + ms
    let count = 0
    await together(inFlight, async () => {
      while (now() < endsAt) {
        const key = keyOf(count++ % WRITTEN_KEYS)
        const result = await side[operation](operation === 'count' ? HOT_KEY : key)
        if (operation === 'get' && result === undefined) throw new Error(`${key} is missing`)
      }
    })
    return count
  },

  async seed() {
    let next = 0
    await together(100, async () => {
      while (next < WRITTEN_KEYS) await side.put(keyOf(next++))
    })
  },

  counted: async () => Number(await side.get(HOT_KEY)),

  async acquire({ ttl }) {
    release = await side.acquire(ttl)
    return now()
  },

  async release() {
    const releasedAt = now()
    await release()
    return releasedAt
  },

  async fill({ keys, endsAt }) {
    const length = TRANSACTION_KEYS / (endsAt ? 2 : 1)
    let next = 0
    await together(4, async () => {
      while (next < keys) {
        const put = Object.fromEntries(Array.from({ length }, () => [keyOf(next++), VALUE]))
        await commitPatiently({ put, ttl: endsAt && endsAt - now() })
      }
    })
  },

  /** Lets all keys end at one moment, under a lock and beside other writes. A lost lock ends the process. */
  expire: ({ keys, fillMs }) =>
    side.store.lock('leader', async (lock) => {
      const endsAt = now() + fillMs
      await ORDERS.fill({ keys, endsAt })
      let [left, longestMs] = [keys, 0]
      const writing = together(1, async () => {
        await sleep(endsAt - now())
        for (let startedAt = now(); left > 0; startedAt = now()) {
          await side.store.put('other', VALUE, { lock })
          longestMs = Math.max(longestMs, now() - startedAt)
        }
      })
      for await (const { changes, reset } of side.store.watch('key/')) {
        if (reset && changes.length < keys) throw new Error('The watch began too late')
        left -= changes.filter(({ expired }) => expired).length
        if (left === 0) break
      }
      await writing
      return { ms: now() - endsAt, longestMs }
    }),

  /** Gives the mean time of a get, with one at a time. */
  async get({ ms, keys }) {
    const startedAt = now()
    let count = 0
    for (; now() < startedAt + ms; count += 1) {
      const key = keyOf(Math.floor(Math.random() * keys))
      if ((await side.store.get(key)) === undefined) throw new Error(`${key} is missing`)
    }
    return (now() - startedAt) / count
  },
}

process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
process.on('message', async (order) => process.send({ value: await ORDERS[order.kind](order) }))
