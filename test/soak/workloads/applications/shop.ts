/**
 * The program of together.ts: a shop that uses every feature, and an office that has only a client. Each
 * piece of work has an id, which the handler records under the kind of the work.
 */

import { createRequire } from 'node:module'
import * as Y from 'yjs'
import type { Client, Node } from '../../../../src/index.ts'
import { createAdapter } from '../../../../src/integrations/socket.io/adapter.ts'
import { ZmqnetProvider } from '../../../../src/integrations/yjs/provider.ts'
import type { Place } from '../workload.ts'

export const OFFICE = 'office'
export const TOKEN = 'a-token-for-this-workload'
const LOSSES = ['channel:lost', 'topic:gap', 'handler:failed'] as const
const DOCUMENTS = 20
const JOB_MS = 20
const TASK_MS = 100
/** Socket.IO measures it on the real clock, also in the simulator. */
const ACK_MS = 60_000

/** The ids from `first` on, each with a body of `bytes`. `to` is a shop. */
export interface Batch {
  readonly kind: string
  readonly first: number
  readonly count: number
  readonly bytes: number
  readonly to: string
}

export const idsOf = ({ first, count }: Batch): number[] => Array.from({ length: count }, (_, i) => first + i)
export const idOfTopic = (topic: string): number => Number(topic.split('/').at(-1))

/** One text for each piece of work: its failure, or '' after a success. */
export async function failuresOf(works: readonly unknown[]): Promise<string[]> {
  return (await Promise.allSettled(works)).map(({ status, reason }) =>
    status === 'rejected' ? `${reason.code ?? ''} ${reason.message}`.replace(/\d+ ms/g, 'N ms') : '',
  )
}

function check(isRight: boolean): void {
  if (!isRight) throw new Error('The result is wrong')
}

function setHandlers({ node, record, sleep }: Place): void {
  node.handle('job', async ({ kind, id }) => {
    record(kind, id)
    await sleep(JOB_MS)
    return id
  })
  node.handle('download', async function* (batch: Batch) {
    for (const id of idsOf(batch)) {
      record('stream', id)
      yield { id, part: Buffer.alloc(batch.bytes) }
    }
  })
  node.handle('upload', async (_, { input }) => {
    let bytes = 0
    for await (const { id, part } of input) {
      record('upload', id)
      bytes += part.length
    }
    return bytes
  })
  node.run('ticker', async (signal) => {
    for (; !signal.aborted; await sleep(TASK_MS)) record('task', 0)
  })
  const count = async (signal: AbortSignal, lock): Promise<void> => {
    for (; !signal.aborted; await sleep(TASK_MS))
      record('turn', (await node.store.update('turn', (turn = 0) => turn + 1, { lock })).value)
  }
  node.run('counter', count, { exclusive: true })
}

async function watchStore({ node, record }: Place): Promise<void> {
  for await (const { changes } of node.store.watch('item/'))
    for (const { key } of changes) record('store', idOfTopic(key))
}

function shareDocuments({ node, record }: Place, Provider: typeof ZmqnetProvider): Y.Map<string>[] {
  return Array.from({ length: DOCUMENTS }, (_, page) => {
    const lines = new Provider(node, `page-${page}`, new Y.Doc()).doc.getMap<string>('lines')
    lines.observe(({ keysChanged }) => {
      for (const key of keysChanged) record('edit', Number(key))
    })
    return lines
  })
}

/** For each kind of work: how it begins. The result has one promise for each thing that can fail. */
function worksOf(
  place: Place,
  pages: readonly Y.Map<string>[],
): Record<string, (batch: Batch, text: string) => unknown[]> {
  const { node, record } = place
  // Loaded here, so that the processes of other workloads do without it.
  const { Server } = createRequire(import.meta.url)('socket.io') as typeof import('socket.io')
  const server = new Server({ adapter: createAdapter(node) })
  server.of('/').on('line', (id) => record('emit', id))
  const each = (work: (id: number, text: string, batch: Batch) => unknown) => (batch: Batch, text: string) =>
    idsOf(batch).map(async (id) => work(id, text, batch))
  const addOne = async (id: number, lock): Promise<void> => {
    const sum = (await node.store.get('till'))?.value ?? 0
    await node.store.put('till', sum + 1, { lock })
    record('lock', id)
  }
  return {
    call: each((id, text) => call(node, { kind: 'call', id, text })),
    'call to': each((id, text, { to }) => call(node, { kind: 'call to', id, text }, { to })),
    send: each((id, text, { to }) => node.send('job', { kind: 'send', id, text }, { to })),
    map: (batch, text) => [mapAll(node, batch, text)],
    stream: (batch) => [download(node, batch)],
    upload: (batch) => [upload(node, batch)],
    topic: (batch, text) => [publishAll(node, batch, text)],
    retained: each((id, text) => node.publish(`state/${id}`, text, { retain: true })),
    store: each((id, text) => node.store.put(`item/${id}`, text)),
    lock: each((id) => node.store.lock('till', (lock) => addOne(id, lock))),
    emit: (batch, text) => [
      ...each((id) => server.serverSideEmit('line', id, text))(batch, text),
      server.timeout(ACK_MS).emitWithAck('anybody there'),
    ],
    edit: each((id, text) => pages[id % DOCUMENTS].set(`${id}`, text)),
  }
}

async function call(caller: Node | Client, job: { kind: string; id: number; text: string }, options = {}) {
  check((await caller.call('job', job, options)) === job.id)
}

async function mapAll(node: Node, batch: Batch, text: string): Promise<void> {
  const jobs = idsOf(batch).map((id) => ({ kind: 'map', id, text }))
  for await (const { input, value, error } of node.map('job', jobs)) {
    if (error !== undefined) throw error
    check(value === input.id)
  }
}

async function download(node: Node, batch: Batch): Promise<void> {
  let next = batch.first
  for await (const { id, part } of node.stream('download', batch))
    check(id === next++ && part.length === batch.bytes)
  check(next === batch.first + batch.count)
}

async function upload(node: Node, batch: Batch): Promise<void> {
  const part = Buffer.alloc(batch.bytes)
  const input = idsOf(batch).map((id) => ({ id, part }))
  check((await node.call('upload', null, { input })) === batch.count * batch.bytes)
}

async function publishAll(node: Node, batch: Batch, text: string): Promise<void> {
  for (const id of idsOf(batch)) await node.publish(`news/topic/${id}`, text)
}

function office({ node, connect }: Place) {
  let client: Client
  return {
    async connect(shop: string): Promise<void> {
      await node.ready()
      client = await connect(shop)
    },
    work: (batch: Batch) =>
      failuresOf(
        idsOf(batch).map((id) => call(client, { kind: 'client', id, text: 'x'.repeat(batch.bytes) })),
      ),
    end: () => client.close(),
  }
}

function shop(place: Place) {
  const { node, record } = place
  record('start', 0)
  setHandlers(place)
  for (const kind of LOSSES)
    node.on(kind, ({ verb, error, reason }) => record('loss', 0, `${kind} ${reason ?? `${verb} ${error}`}`))
  const pages: Y.Map<string>[] = []
  const works = worksOf(place, pages)
  return {
    /** With real processes, it returns where the gateway and the endpoint for devices are. */
    async begin(isReal: boolean): Promise<{ url: string; port: number } | undefined> {
      // The provider must know the errors of its node, so both come from the bundle or both from the source.
      pages.push(
        ...shareDocuments(place, isReal ? (await import('zmqnet/yjs')).ZmqnetProvider : ZmqnetProvider),
      )
      await node.subscribe('news/#', (_, { topic }) => record(topic.split('/')[1], idOfTopic(topic)))
      await node.subscribe('state/#', (_, { topic }) => record('retained', idOfTopic(topic)), {
        retained: true,
      })
      void watchStore(place)
      await node.ready()
      if (!isReal) return undefined
      const [{ serveHttp }, { serveMqtt }] = await Promise.all([import('zmqnet/http'), import('zmqnet/mqtt')])
      const { url } = await serveHttp(node, { call: ['job'], token: TOKEN })
      return { url, port: (await serveMqtt(node, { port: 0 })).port }
    },
    work: (batch: Batch) => failuresOf(works[batch.kind](batch, 'x'.repeat(batch.bytes))),
    till: async (): Promise<number> => (await node.store.get('till'))?.value ?? 0,
  }
}

export type Shop = ReturnType<typeof shop> & ReturnType<typeof office>

export const program = (place: Place) => (place.node.name === OFFICE ? office(place) : shop(place)) as Shop
