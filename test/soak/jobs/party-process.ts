/** A runner, worker or producer in a process of its own, on the package as users get it. real.ts starts it. */

import { setTimeout as pause } from 'node:timers/promises'
import type { LoadedPeers } from '../../../src/index.ts'
import { interceptStore } from '../../support/store-requests.ts'
import { loadParty, type Place } from '../engines.ts'
import { append, type Entry, Ledger, LONG_JOB } from './ledger.ts'

export interface Role {
  /** It begins with "runner", "worker", "producer" or "client". */
  readonly name: string
  readonly peers: LoadedPeers
  readonly ledger: string
  readonly place: Place
  /** The library of an earlier release, if the process runs that. */
  readonly release?: string | undefined
}

/** A producer adds its jobs below a number. `read` compares each confirmed job with its result. */
export type Order = { readonly addUpTo: number } | 'long' | 'release' | 'read'

const LANES = 20
/** The handlers take up to this time, so that each fault meets some. */
const WORK_MS = 200

const { name, peers, ledger, place, release: oldFile }: Role = JSON.parse(process.argv[2])
const isRunner = name.startsWith('runner')
const { connect, createNode, store } = await loadParty(isRunner ? place : undefined, oldFile)
const note = (entry: Omit<Entry, 'at'>) => append(ledger, entry)
const inLanes = (work: () => Promise<void>) => Promise.all(Array.from({ length: LANES }, work))
const confirmed = () => new Ledger(ledger).read().added.map(({ id }) => id)
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
let isClosing = false
process.prependListener('SIGTERM', () => {
  isClosing = true
})

const serving = isRunner && { store, jobs: true }
const party = name.startsWith('client')
  ? await connect({ seeds: peers.peers.map(({ address }) => address), closeOnSignals: true })
  : await createNode({ name, peers, closeOnSignals: true, ...serving })

if (!name.startsWith('client'))
  interceptStore(party, (kind, { keys }, send) => {
    if (kind === 'changes' && keys !== undefined) note({ kind: 'shared poll', id: name })
    return send()
  })

let release: () => void
const released = new Promise<void>((resolve) => {
  release = resolve
})
async function work(body, { id, attempt, from, signal }) {
  note({ kind: 'start', id, from })
  if (id !== body.id) note({ kind: 'wrong', id: body.id, text: `ran as ${id} in attempt ${attempt}` })
  await (id === LONG_JOB ? released : pause(Math.random() * WORK_MS))
  if (signal.aborted) note({ kind: 'wrong', id, text: `was aborted: ${signal.reason}` })
  note({ kind: 'end', id })
  return `result of ${id}`
}
if (name.startsWith('worker')) party.handle('work', work, { concurrency: 100 })

/** The wait may end only with the result, or with this process. */
async function awaitResult(id: string): Promise<void> {
  const result = await party.jobs.result('work', id).catch(({ message }) => message)
  if (result === `result of ${id}`) note({ kind: 'awaited', id })
  else if (!isClosing) note({ kind: 'wrong', id, text: `was awaited, and gave "${result}"` })
}

/** An id is repeated only until it is confirmed, so no later add hides a lost job. */
async function add(id: string): Promise<void> {
  while (!isClosing) {
    const isAdded = await party.jobs.add('work', { id }, { id, backoff: 100 }).then(Boolean, () => false)
    if (isAdded) {
      void awaitResult(id)
      return note({ kind: 'added', id })
    }
    await pause(100)
  }
}

const addedBefore = new Set(confirmed())
let next = 0
async function addUpTo(end: number): Promise<void> {
  while (next < end && !isClosing) {
    const id = `${name}-${next++}`
    if (!addedBefore.has(id)) await add(id)
  }
}

async function read(ids: string[]): Promise<void> {
  for (let id = ids.pop(); id !== undefined; id = ids.pop()) {
    const result = await party.jobs.result('work', id, { deadline: 60_000 }).catch(({ message }) => message)
    note(
      result === `result of ${id}` ? { kind: 'done', id } : { kind: 'wrong', id, text: `gave "${result}"` },
    )
  }
}

process.on('message', async (order: Order) => {
  if (order === 'release') release()
  else if (order === 'long') await add(LONG_JOB)
  else if (order === 'read') {
    const ids = confirmed()
    await inLanes(() => read(ids))
  } else await inLanes(() => addUpTo(order.addUpTo))
})
process.send('ready')
