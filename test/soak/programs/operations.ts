/** The operations of the table: what a worker sets up for each, and what the caller does for one item. */

export const WORKERS = ['worker-1', 'worker-2']
/** A client's node is the first worker, so its operations by name are forwarded. */
const to = WORKERS[1]

interface Operation {
  /** How often a member's body crosses a link. A client's does so up to twice as often. */
  readonly copies: number
  /** The number of workers whose handler must run for each item. */
  readonly runs: number
  /** True if each worker must get the items in the caller's order. */
  readonly isOrdered?: boolean
  readonly isStored?: boolean
  /** The floor of the capacity, if slots can limit it. Any other operation must carry the whole load. */
  readonly leastPerSecond?: number
  /** `work` is the row's handler, which returns the body. `options` may have `concurrency`. */
  serve(node, work, options): unknown
  /** Rejects unless the result is right. */
  perform(caller, body: Buffer): Promise<unknown>
}

/** Each body begins with the number of its item. */
export function readId(body: Buffer | string): number {
  return Number(body.slice(0, 10).toString())
}

export function createBody(id: number, bytes: number): Buffer {
  const body = Buffer.alloc(bytes, 'x')
  body.write(String(id).padStart(10))
  return body
}

function expectBody(found, body: Buffer): void {
  if (!body.equals(found)) throw new Error('a wrong body')
}

function expectAll({ acked, missing, handlerError }, count: number): void {
  if (handlerError || acked.length !== count)
    throw new Error(handlerError || missing?.[0]?.text || 'too few acks')
}

const serveEcho = (node, work, options) => node.handle('work', work, options)
const withoutReply = (work) => (body) => work(body).then?.(() => {})
const serveSink = (verb) => (node, work, options) => node.handle(verb, withoutReply(work), options)

export const OPERATIONS: Record<string, Operation> = {
  call: {
    copies: 2,
    runs: 1,
    serve: serveEcho,
    perform: async (caller, body) => expectBody(await caller.call('work', body), body),
  },
  'call-by-name': {
    copies: 2,
    runs: 1,
    serve: serveEcho,
    perform: async (caller, body) => expectBody(await caller.call('work', body, { to }), body),
  },
  // The client's node dispatches each call to its own handler.
  'own-node': {
    copies: 1,
    runs: 1,
    serve: (node, work, options) => node.name !== to && serveEcho(node, work, options),
    perform: async (caller, body) => expectBody(await caller.call('work', body), body),
  },
  'one-way': {
    copies: 1,
    runs: 1,
    isOrdered: true,
    serve: serveSink('work'),
    perform: (caller, body) => caller.send('work', body, { to }),
  },
  broadcast: {
    copies: 2,
    runs: 2,
    serve: serveSink('work'),
    perform: async (caller, body) => expectAll(await caller.broadcast('work', body), 2),
  },
  text: {
    copies: 1,
    runs: 2,
    serve: serveSink('message'),
    perform: async (caller, body) => expectAll(await caller.message(body.toString()), 1),
  },
  stream: {
    copies: 2,
    runs: 1,
    serve(node, work, options) {
      async function* halves(body) {
        await work(body)
        yield body.subarray(0, body.length / 2)
        yield body.subarray(body.length / 2)
      }
      node.handle('work', halves, options)
    },
    async perform(caller, body) {
      const parts = []
      for await (const part of caller.stream('work', body)) parts.push(part)
      expectBody(Buffer.concat(parts), body)
    },
  },
  'publish-call': {
    copies: 2,
    runs: 2,
    isOrdered: true,
    // Only a quick subscription is promised to be ahead of the call, so the cache has one of its own.
    async serve(node, work, options) {
      const cache = new Set()
      await node.subscribe('work', work)
      await node.subscribe('work', (body) => void cache.add(readId(body)))
      node.handle('has', (id) => cache.has(id), options)
    },
    async perform(caller, body) {
      if (!(await caller.publish('work', body, { until: 'all' })).ok) throw new Error('it is not confirmed')
      if (!(await caller.call('has', readId(body)))) throw new Error('the call overtook the message')
    },
  },
  group: {
    copies: 3,
    runs: 1,
    leastPerSecond: 30,
    serve: (node, work, options) => node.subscribe('work', work, { group: 'workers', ...options }),
    perform: (caller, body) => caller.publish('work', body, { until: { group: 'workers' } }),
  },
  'put-get': {
    copies: 2,
    runs: 0,
    isStored: true,
    serve: () => {},
    async perform({ store }, body) {
      await store.put(`item/${readId(body)}`, body)
      expectBody((await store.get(`item/${readId(body)}`)).value, body)
    },
  },
  job: {
    copies: 2,
    runs: 1,
    leastPerSecond: 30,
    isStored: true,
    serve: serveSink('work'),
    perform: async ({ jobs }, body) => jobs.result('work', (await jobs.add('work', body)).id),
  },
}
