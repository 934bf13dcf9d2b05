/**
 * The proof of restores (P11). A restore loses confirmed writes on purpose, so the ledger cannot judge it.
 * Here, three parties watch and one holds a lock while a backup is put back. Afterwards each watch must equal
 * the store, each token must be higher than all before, and the old holder must not write. In a run of
 * their own, keys must have the lifetimes of the backup, whose time has run on.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Lock, Store } from '../../../src/features/store/api.ts'
import { EARLY_MS, LATE_MS } from './check-expiries.ts'
import type { Finding } from './history.ts'

const PATIENT = { deadline: 60_000 }
/** The holder does not renew during a run, so only the store can refuse its write. */
const TTL_MS = 600_000
/** In the backup. The first is over at the restore, and the second soon after it. */
const LIFETIMES_MS = { 'brief/overdue': 3000, 'brief/running': 10_000, 'brief/lasting': 3_600_000 }

export interface Site {
  /** Of parties that outlive the restore. The first watch reads on only when new writes have passed it. */
  readonly stores: readonly Store[]
  backUp(): Promise<unknown>
  restore(): Promise<unknown>
  pause(ms: number): Promise<unknown>
  now(): number
}

export async function proveRestore(site: Site): Promise<Finding[]> {
  const [store, other] = site.stores
  const findings: Finding[] = []
  const tokens: number[] = []
  const takeToken = () => store.lock('invoice', ({ token }) => tokens.push(token), { wait: 60_000 })
  await store.put('flags/checkout', 'old', PATIENT)
  await takeToken()
  await site.backUp()

  const copies = site.stores.map((each) => new Copy(each))
  await Promise.all(copies.map((copy) => copy.readUntil('flags/checkout')))
  let release = (): void => {}
  let holding: Promise<unknown> | undefined
  const lock = await new Promise<Lock>((resolve, reject) => {
    const hold = (held: Lock) =>
      new Promise<void>((end) => {
        release = end
        resolve(held)
      })
    holding = other.lock('leader', hold, { ttl: TTL_MS }).catch(reject)
  })
  tokens.push(lock.token)
  for (let count = 0; count < 5; count++) await takeToken()
  await store.transaction({ put: { 'flags/checkout': 'broken', 'flags/sale': true } }, PATIENT)
  await Promise.all(copies.map((copy) => copy.readUntil('flags/sale')))
  const reading = copies.slice(1).map((copy) => copy.readUntil('flags/last'))

  await site.restore()
  await store.get('flags/checkout', PATIENT)
  const succeed = async ({ token }: Lock): Promise<void> => {
    tokens.push(token)
    const code = await other.put('flags/stale', 1, { lock, ...PATIENT }).catch((error) => error.code)
    if (code !== 'LOCK_LOST')
      findings.push({ kind: 'fence', text: `the old holder got ${JSON.stringify(code)}` })
  }
  await store.lock('leader', succeed, { wait: 60_000 })
  release()
  await holding
  await store.put('flags/notice', 'we are back', PATIENT)
  for (let count = 0; count < 20; count++) await store.put(`order/${count}`, count, PATIENT)
  await takeToken()
  await store.put('flags/last', true, PATIENT)
  await Promise.all([...reading, copies[0].readUntil('flags/last')])

  const { entries } = await store.list('flags/', PATIENT)
  const stored = Object.fromEntries(entries.map(({ key, value }) => [key, value]))
  for (const [index, copy] of copies.entries()) {
    // A member may need a moment to see that the past has changed.
    if (!isDeepStrictEqual(copy.values, stored)) await Promise.race([copy.read(), site.pause(10_000)])
    if (!isDeepStrictEqual(copy.values, stored))
      findings.push({ kind: 'watch', text: `watch ${index} has ${JSON.stringify(copy.values)}` })
    await copy.end()
  }
  for (const [index, token] of tokens.entries())
    if (token <= Math.max(...tokens.slice(0, index)))
      findings.push({ kind: 'token', text: `token ${token} came after ${tokens.slice(0, index)}` })
  return findings
}

export async function proveRestoredLifetimes(site: Site): Promise<Finding[]> {
  const [store, other, third] = site.stores
  const findings: Finding[] = []
  const keys = [...Object.keys(LIFETIMES_MS), 'brief/permanent']
  const putAll = (value: string, ttl: Record<string, number>) =>
    store.transaction({ put: Object.fromEntries(keys.map((key) => [key, value])) }, { ttl, ...PATIENT })
  const fromMs = site.now()
  await putAll('restored', LIFETIMES_MS)
  const toMs = site.now()
  const look = async (how: string, key: string, isThere: () => Promise<unknown> | boolean): Promise<void> => {
    const ttl = LIFETIMES_MS[key] ?? Number.POSITIVE_INFINITY
    const isOver = site.now() > toMs + ttl + LATE_MS
    const isFound = await isThere()
    if (isFound && isOver) findings.push({ kind: 'late', text: `${how} saw ${key}` })
    if (!isFound && site.now() < fromMs + ttl - EARLY_MS)
      findings.push({ kind: 'early', text: `${how} missed ${key}` })
  }
  const lookAt = (key: string) => [
    look('a get', key, () => store.get(key, PATIENT)),
    look('a list', key, async () => (await third.list(key, PATIENT)).entries.length > 0),
  ]
  const askFor = (key: string) =>
    look(
      'a condition',
      key,
      async () => !(await other.transaction({ if: { [key]: null }, put: { asked: key } }, PATIENT)).ok,
    )
  await site.backUp()
  // The members now learn the opposite of the backup: the short keys are permanent, and the others short.
  await putAll('lost', { 'brief/lasting': 5000, 'brief/permanent': 5000 })
  await site.pause(LIFETIMES_MS['brief/overdue'] + 2 * LATE_MS)
  await site.restore()
  await Promise.all(keys.flatMap(lookAt))
  await Promise.all(keys.map(askFor))

  const watch = third.watch('brief/running', PATIENT)
  const waiting = { isOver: false }
  const watching = (async () => {
    for await (const { changes } of watch) {
      const [change] = changes
      if (change?.deleted && !change.expired)
        findings.push({ kind: 'watch', text: 'a watch did not say "expired"' })
      if (change === undefined || change.deleted) return await look('a watch', 'brief/running', () => false)
    }
  })().finally(() => Object.assign(waiting, { isOver: true }))
  while (!waiting.isOver && site.now() < toMs + PATIENT.deadline) await site.pause(100)
  if (!waiting.isOver) findings.push({ kind: 'stays', text: 'a watch never lost brief/running' })
  await watch.return?.()
  await watching
  await Promise.all(keys.flatMap(lookAt))
  return findings
}

/** The flags as the reader of a watch has them. */
export class Copy {
  values: Record<string, unknown> = {}
  resets = 0
  readonly #watch: ReturnType<Store['watch']>

  constructor(store: Store) {
    this.#watch = store.watch('flags/', PATIENT)
  }

  async read(): Promise<boolean> {
    const { done, value: item } = await this.#watch.next()
    if (done) return false
    if (item.reset) this.values = {}
    this.resets += Number(item.reset)
    for (const { key, value, deleted } of item.changes)
      if (deleted) delete this.values[key]
      else this.values[key] = value
    return true
  }

  async readUntil(key: string): Promise<void> {
    while (!(key in this.values) && (await this.read()));
  }

  async end(): Promise<void> {
    await this.#watch.return?.()
  }
}
