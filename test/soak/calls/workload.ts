/**
 * Seeded workloads of calls on a link without a limit, and how they run in the simulator of any release.
 * A workload is a fixed schedule, so that each release gets the same operations at the same times.
 */

import { randomFor } from '../../../src/sim/seeds.ts'

const DEFAULT_DEADLINE_MS = 10_000
/** The links are open by then. */
const START_MS = 2500
const MAX_BURST_BYTES = 3_000_000
const SLICES = 30

class Planner {
  readonly operations = []
  readonly stalls = []
  closeMs = Number.POSITIVE_INFINITY
  /** From when on the clock of `shop` reports long turns, as a real one does. The simulator's has none. */
  turns = { atMs: Number.POSITIVE_INFINITY, ms: 0 }
  atMs = START_MS
  readonly #random
  readonly link
  /** `shop` is a member, a client of the worker, or a client of another member. */
  readonly role

  constructor(seed) {
    this.#random = randomFor(seed, 'calls')
    const delayMs = this.pick(1, 1, 2, 5, 20, 60)
    this.link = { delayMs: [delayMs, delayMs] }
    this.role = this.pick('member', 'member', 'member', 'client', 'far client')
  }

  pick(...choices) {
    return choices[this.#random.below(choices.length)]
  }

  /** A kind of call, and how many of them make the largest burst. */
  #kind() {
    const deadline = this.pick(undefined, undefined, 1000, 3000, 60_000)
    const timeoutMs = deadline ?? DEFAULT_DEADLINE_MS
    const [bytes, replyBytes] = [this.pick(10, 10, 2000, 20_000, 50_000), this.pick(0, 0, 0, 2000, 50_000)]
    const handlerMs = this.pick(0, 0, 20, Math.min(5000, timeoutMs / 2))
    const most = Math.ceil(MAX_BURST_BYTES / (100 + Math.max(bytes, replyBytes)))
    const isNamed = this.pick(true, false)
    return { call: { kind: 'call', deadline, timeoutMs, bytes, replyBytes, handlerMs, isNamed }, most }
  }

  #add(operation, count = 1) {
    for (let index = 0; index < count; index += 1)
      this.operations.push({ ...operation, id: this.operations.length, atMs: this.atMs })
  }

  /** Maybe a send or a broadcast, which must not pass the calls before it. */
  #maybeMessage() {
    const kind = this.pick(undefined, undefined, 'send', this.role === 'member' ? 'broadcast' : 'send')
    if (kind !== undefined) this.#add({ kind, bytes: 10, replyBytes: 0, handlerMs: 0 })
  }

  #stall(name, afterMs, ms) {
    this.stalls.push({ name, atMs: this.atMs + afterMs, ms })
  }

  /** A burst, after which either side may compute. The same burst may follow, with or without a pause. */
  bursts() {
    const { call, most } = this.#kind()
    const count = Math.min(most, this.pick(10, 20, 100, 500))
    for (let left = this.pick(1, 2, 3); left > 0; left -= 1) {
      this.#add(call, count)
      this.#maybeMessage()
      const name = this.pick(undefined, undefined, 'shop', 'worker')
      const stallMs = name === undefined ? 0 : Math.min(6000, call.timeoutMs * this.pick(0.1, 0.3, 0.6))
      if (name !== undefined) this.#stall(name, this.pick(1, 5, 30), stallMs)
      this.atMs += stallMs + 50 + this.pick(0, 500, 3000, 8000)
    }
  }

  /** One side computes in slices, and yields between them. Each slice has a small burst. */
  slices() {
    const sliceMs = this.pick(100, 300, 500, 1500)
    const { call, most } = this.#kind()
    const name = this.pick('shop', 'shop', 'worker')
    // All ten bursts together stay below the 16 MiB that may be pending for one peer.
    const count = Math.min(Math.floor(most / 3), this.pick(3, 10, 50))
    for (let round = 0; round < 10; round += 1) {
      this.#add(call, count)
      if (round % 4 === 3) this.#maybeMessage()
      this.#stall(name, 1, sliceMs)
      this.atMs += sliceMs + 1
    }
  }

  /** Steady calls of two kinds. The worker may compute meanwhile, or its handlers may. */
  steady() {
    const pauseMs = this.pick(20, 50, 250)
    const kinds = [this.#kind(), this.#kind()].map(({ call }) => call)
    const computes = this.pick(undefined, 'once', 'once', 'handlers')
    if (computes === 'once') this.#stall('worker', this.pick(0, 300), this.pick(600, 2500, 3000, 7500))
    for (let round = 0; round < 40; round += 1) {
      const call = this.pick(...kinds)
      this.#add({ ...call, computeMs: computes === 'handlers' && round % 4 === 0 ? 2 * pauseMs : 0 })
      if (round % 8 === 7) this.#maybeMessage()
      this.atMs += pauseMs
    }
  }

  /** The caller computes in slices, and its calls wait for the worker's only slot. */
  oneSlot() {
    const sliceMs = this.pick(50, 100, 300)
    const deadline = this.pick(undefined, 20_000, 60_000)
    const timeoutMs = deadline ?? DEFAULT_DEADLINE_MS
    const call = { kind: 'call', verb: 'slot', deadline, timeoutMs, bytes: 10, replyBytes: 0, isNamed: false }
    this.turns = { atMs: this.atMs + 2 * sliceMs, ms: sliceMs }
    for (let count = this.pick(20, 100, 250); count > 0; count -= 1)
      this.#add({ ...call, handlerMs: this.pick(2, 2, 2, 2, 2, 2, 2, 2, 2, 2 * sliceMs) })
    for (let round = 0; round < SLICES; round += 1) {
      this.#stall('shop', 1, sliceMs)
      this.atMs += sliceMs + 1
    }
  }

  close() {
    const { call, most } = this.#kind()
    this.#add(call, Math.min(most, this.pick(10, 20, 100)))
    this.closeMs = this.atMs + this.pick(5, 150, 500)
  }
}

export function planOf(seed) {
  const planner = new Planner(seed)
  for (let phase = 0; phase < 5; phase += 1) {
    planner[planner.pick('bursts', 'bursts', 'slices', 'steady')]()
    planner.atMs += planner.pick(200, 3000, 8000, 20_000)
  }
  if (planner.pick(true, false)) planner.close()
  else planner.oneSlot()
  const { link, role, operations, stalls, closeMs, turns } = planner
  return { seed, link, role, operations, stalls, closeMs, turns }
}

/** Returns for each operation when it was made, began to run and ended, and its error code, if it failed. */
export async function play({ simulate }, { seed, link, role, operations, stalls, closeMs, turns }) {
  const others = { member: ['shop'], client: [], 'far client': ['hub'] }[role]
  let isBusy = () => false
  const wrapProcess = (name, settings, world) => {
    if (name === 'shop') world.clock.turnMs = () => (isBusy() ? turns.ms : 0)
    return [settings, world]
  }
  const sim = await simulate({ seed, nodes: ['worker', ...others], network: link, wrapProcess })
  isBusy = () => sim.now >= turns.atMs && sim.now < turns.atMs + (SLICES - 2) * turns.ms
  const shop = role === 'member' ? sim.node('shop') : await sim.client(others[0] ?? 'worker')
  const hostOf = (name) => (name === 'shop' && role !== 'member' ? 'client-1' : name)
  const results = operations.map(() => ({}))
  let [ranCount, endedCount] = [0, 0]
  const worker = sim.node('worker')
  const work = ([id]) => {
    const { replyBytes, handlerMs, computeMs } = operations[id]
    Object.assign(results[id], { ranMs: sim.now, rank: ranCount++ })
    if (computeMs > 0) sim.stall('worker', computeMs)
    const reply = new Uint8Array(replyBytes)
    return handlerMs === 0 ? reply : sim.sleep(handlerMs, 'worker').then(() => reply)
  }
  worker.handle('work', work)
  worker.handle('slot', work, { concurrency: 1 })
  const start = ({ id, kind, verb = 'work', bytes, deadline, isNamed }) => {
    const body = [id, new Uint8Array(bytes)]
    if (kind === 'call') return shop.call(verb, body, { deadline, to: isNamed ? 'worker' : undefined })
    if (kind === 'send') return shop.send('work', body, { to: 'worker' })
    return shop.broadcast('work', body).then(({ ok }) => ok || Promise.reject({ code: 'MISSING' }))
  }
  const make = (operation) => {
    results[operation.id].madeMs = sim.now
    const end = (code?) => {
      Object.assign(results[operation.id], { endedMs: sim.now, code })
      endedCount += 1
    }
    start(operation).then(
      () => end(),
      ({ code }) => end(code),
    )
  }
  const at = (atMs, task, name?) => sim.after(atMs - sim.now, task, name)
  for (const { name, atMs, ms } of stalls) at(atMs, () => sim.stall(hostOf(name), ms))
  for (const atMs of new Set(operations.map(({ atMs }) => atMs)))
    at(atMs, () => operations.filter((each) => each.atMs === atMs).map(make), hostOf('shop'))
  if (closeMs !== Number.POSITIVE_INFINITY) at(closeMs, () => void worker.close({ drain: 6000 }), 'worker')
  await sim.runUntil(() => endedCount === operations.length, 600_000)
  await sim.settle(shop.close())
  await sim.close()
  return { results }
}
