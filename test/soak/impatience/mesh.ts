/** The simulated mesh of a cell: the member `api` or a client of it, two workers, and a `front` for them. */

import { OPERATIONS, PACES_MS, PATIENCES, STORE_OPERATIONS } from './callers.ts'

export const CALLERS = ['member', 'client', 'secure member', 'secure client']
const WORKERS = ['w1', 'w2']
const never = () => new Promise(() => {})

export class Mesh {
  /** The workers whose handlers never return. */
  readonly stuck = new Set<string>()
  /** By worker: how often its handlers or its engine of the store have run. */
  readonly uses = { w1: 0, w2: 0 }
  /** The links that have gone down, at any node or at the client. */
  readonly downs: string[] = []
  sim
  caller
  /** The simulated process of the caller. */
  host = 'api'
  readonly #operation: string
  #lastId = 0

  constructor(operation: string) {
    this.#operation = operation
  }

  get busiestWorker(): string {
    return this.uses.w2 > this.uses.w1 ? 'w2' : 'w1'
  }

  /** Starts the mesh, and warms it up with five operations. */
  async start(simulate, caller: string, delayMs: readonly [number, number]): Promise<void> {
    const store = {
      store: WORKERS,
      jobs: this.#operation === 'add' && WORKERS,
      wrapStore: (engine, name) => this.#counted(engine, name),
    }
    const sim = await simulate({
      nodes: ['api', ...WORKERS, ...(this.#operation === 'nested' ? ['front'] : [])],
      secure: caller.startsWith('secure'),
      network: { delayMs },
      setup: (node, name) => this.#setUp(node, name),
      wrapProcess: (name, settings, world) => [
        { ...settings, log: this.#watched(settings.log, name) },
        world,
      ],
      ...(STORE_OPERATIONS.includes(this.#operation) && store),
    })
    this.sim = sim
    await sim.run(1500 + 20 * delayMs[1])
    this.caller = sim.node('api')
    if (caller.endsWith('client')) {
      this.caller = await sim.settle(sim.client({ seeds: ['api'] }))
      this.host = 'client-1'
    }
    Object.assign(this.uses, { w1: 0, w2: 0 })
    for (let count = 0; count < 5; count += 1) await sim.settle(this.operate('default'))
    await sim.run(1000)
    this.downs.length = 0
  }

  async operate(patience: string): Promise<void> {
    this.#lastId += 1
    await OPERATIONS[this.#operation](this.caller, PATIENCES[patience](this.sim, this.host), this.#lastId)
  }

  /** Makes operations for `forMs`. An operation is good if it succeeds within `goodMs`. */
  async play({ pace, patience }, forMs: number, goodMs = 1000) {
    const { sim } = this
    const results: { atMs: number; isGood: boolean }[] = []
    for (let atMs = 100; atMs < forMs; atMs += PACES_MS[pace]) {
      const result = { atMs, isGood: false }
      const dueAt = sim.now + atMs + goodMs
      const succeed = () => Object.assign(result, { isGood: sim.now <= dueAt })
      sim.after(atMs, () => void this.operate(patience).then(succeed, () => {}), this.host)
      results.push(result)
    }
    await sim.run(forMs + goodMs)
    return results
  }

  /** Reads the log, because a client has no events. */
  #watched(log, name: string) {
    const debug = (text: string): void => {
      const [, peer] = /^link to (.*) is down/.exec(text) ?? []
      if (peer !== undefined) this.downs.push(`${name} to ${peer}`)
      log.debug(text)
    }
    return { ...log, debug }
  }

  #setUp(node, name: string): void {
    node.handle('message', () => {})
    if (name === 'front') node.handle('front', (body, context) => context.call('work', body))
    if (!WORKERS.includes(name)) return
    const work = () => (this.stuck.has(name) ? never() : ++this.uses[name])
    node.handle('work', work)
    node.handle('job', () => {})
    node.handle('items', async function* () {
      yield await work()
    })
  }

  /** Counts the requests to an engine and its connections, which shows the member that serves the caller. */
  #counted(engine, name: string) {
    const get = (target, key) => {
      if (typeof target[key] !== 'function') return target[key]
      return (...args) => {
        if (key === 'read' || key === 'commit') this.uses[name] += 1
        return key === 'connect' ? this.#counted(target.connect(...args), name) : target[key](...args)
      }
    }
    return new Proxy(engine, { get })
  }
}
