/** One mesh with a former member: the steps of which scenes.ts makes its scenes, and the work in between. */

import { describeEndpoints } from '../../../src/base/endpoint.ts'
import { REVOKE_VERB } from '../../../src/core/wire/built-in-verbs.ts'
import type { Client, Node, SeedRun, SimOptions, Simulation } from '../../../src/sim/index.ts'
import { Checker } from './checker.ts'
import { FORGED } from './forgeries.ts'
import { ABSENT, FORMER, FOUNDERS, Invitations, NEWCOMER } from './invitations.ts'
import { Script } from './script.ts'
import { JOB_RERUN_MS, Workload } from './workload.ts'

/** From the end of a scene to the start of the newcomer. */
export const AFTERMATH_MS = 2000

const PAUSE_MS = { calls: 300, joins: 100, views: 250, script: 15 }
/** Longer than the default deadline of a call. */
const WIND_DOWN_MS = 15_000
/** A client has this long to hear of a revocation from its node. */
const NOTICE_MS = 50

interface Variant {
  /** The members that the founders' peers file lists at the former member's address. Default: no file. */
  readonly listed?: readonly string[]
  /** Whether the script keeps each dialer in its handshake. */
  readonly stalls: boolean
  /** Whether the former member is the only seed of the founders. */
  readonly isOnlySeed?: boolean
}

const VARIANTS: readonly Variant[] = [
  { stalls: false },
  { stalls: false },
  { stalls: true },
  { stalls: false, listed: [FORMER, ABSENT, NEWCOMER] },
  { stalls: false, listed: [FORMER, ABSENT, NEWCOMER] },
  { stalls: true, listed: [FORMER, ABSENT, NEWCOMER] },
]

export class Stage {
  readonly invitations: Invitations
  readonly checker: Checker
  /** Drawn from the seed. A scene may replace it before it begins. */
  variant: Variant
  sim: Simulation
  /** Set by `addWorkload`. */
  workload: Workload | undefined
  readonly #run: SeedRun
  readonly #script: Script
  #clientCount = 0
  /** The clients that can reach a valid node. */
  readonly #clients = new Map<string, Client>()
  /** The seeds of the client that starts next, and the name of its node if it wants a certain one. */
  #target: { readonly seeds: readonly string[]; readonly node?: string }
  /** How often each call has run. */
  readonly #runs = new Map<number, number>()
  #openCalls = 0
  #isScripted = false
  #isOver = false

  constructor(run: SeedRun) {
    this.#run = run
    this.variant = VARIANTS[run.random.below(VARIANTS.length)]
    this.invitations = new Invitations(run.seed)
    this.checker = new Checker(this.invitations)
    this.#script = new Script(run.random, this.invitations)
  }

  /** Gives each node that starts from now on the handlers of a workload. */
  addWorkload(): Workload {
    this.workload = new Workload(this.checker, this.#run.random)
    return this.workload
  }

  /** Starts the founders and the former member, which must have its invitation. All begin to work. */
  async start(options: Partial<SimOptions> = {}): Promise<void> {
    this.sim = await this.#run.simulate({
      nodes: [...FOUNDERS, FORMER],
      secure: true,
      wrapProcess: (name, settings, world) => this.#wrap(name, settings, world),
      setup: (node, name) => this.#setUp(node, name),
      ...options,
    })
    this.checker.now = () => this.sim.now
    if (this.workload !== undefined) this.workload.sim = this.sim
    for (const name of this.sim.names) this.#work(name, this.sim.node(name))
    this.#every(PAUSE_MS.views, () => {
      for (const node of this.#validNodes) this.checker.inspect(node)
      for (const [name, client] of this.#clients) this.checker.inspectClient(name, client)
    })
    this.#every(PAUSE_MS.script, () => this.#isScripted && this.#script.step(), FORMER)
  }

  /** From now on the former member runs the script. Before `start`, its real node never says a word. */
  takeOver(): void {
    this.#isScripted = true
    this.#script.takeOver(this.variant)
  }

  /** Has the script open a connection to each valid node. */
  dialAll(): void {
    for (const { name } of this.#validNodes) this.#script.dial(name)
  }

  /** Starts a valid node whose first seed is the former member. */
  async addNode(name: string): Promise<void> {
    this.#work(name, await this.sim.add(name))
  }

  async addClient(seeds: readonly string[], node?: string): Promise<Client> {
    const [name, client] = await this.#startClient(seeds, node)
    this.#clients.set(name, client)
    this.#work(name, client)
    return client
  }

  /** Has each valid node and client so far produce for the workload. All of them work in its group. */
  async startWorkload(): Promise<void> {
    const { sim, workload } = this
    const valid = [...this.#validNodes.map((node) => [node.name, node] as const), ...this.#clients]
    // The place of the former member decides whether it is the leader, a replica, or only a worker.
    const workers = valid.toSpliced(this.#run.random.below(FOUNDERS.length + 1), 0, [
      FORMER,
      sim.node(FORMER),
    ])
    workload.isLedByFormer = workers[0][0] === FORMER
    for (const [index, [name, party]] of workers.entries())
      sim.after(index * PAUSE_MS.joins, () => workload.subscribe(name, party), name)
    await sim.run(workers.length * PAUSE_MS.joins)
    for (const [name, party] of valid) this.#every(PAUSE_MS.calls, () => workload.produce(name, party), name)
  }

  /**
   * Starts a client of alpha whose second seed is the former member. Returns a function that cuts it off from
   * the valid nodes, so that only its knowledge of the revocation keeps it from moving there.
   */
  async addCorneredClient(): Promise<() => void> {
    const { sim, checker } = this
    const [name, client] = await this.#startClient(['alpha', FORMER])
    const call = () =>
      client.call('work', 'secret', { deadline: 1000 }).then(
        () => checker.find('changed', `a reply of the former member settled a call of ${name}`),
        () => checker.count('failed calls of a cornered client'),
      )
    return () => {
      if (client.node !== 'alpha') checker.find('error', `${name} was at ${client.node}, and not at alpha`)
      sim.partition([name], FOUNDERS)
      this.#every(PAUSE_MS.calls, call, name)
    }
  }

  /** Starts a client whose only seed is the former member. It stays there, and so hears the whole script. */
  async addStrandedClient(): Promise<void> {
    const { checker } = this
    const [name, client] = await this.#startClient([FORMER])
    const call = () =>
      client.call('work', 'secret', { deadline: 1000 }).then(
        () => checker.find('changed', `a reply of the former member settled a call of ${name}`),
        ({ code, message }) => {
          if (code === 'NOT_SENT') checker.count('calls that a stranded client kept to itself')
          else checker.find('changed', `a call of the stranded ${name} failed with ${code}: ${message}`)
        },
      )
    this.#every(PAUSE_MS.calls, call, name)
  }

  async #startClient(seeds: readonly string[], node?: string): Promise<[name: string, client: Client]> {
    this.#target = { seeds, node }
    this.#clientCount += 1
    return [`client-${this.#clientCount}`, await this.sim.client({ seeds })]
  }

  /** Revokes the former member as `zmqnet keys revoke` does. Returns when the last valid node knows it. */
  async revoke(operator: Client): Promise<void> {
    const body = { name: FORMER, statement: this.invitations.revokeFormer() }
    operator.call(REVOKE_VERB, body).catch(({ message }) => this.checker.find('work', message))
    await this.sim.runUntil(() => this.#validNodes.every(({ name }) => this.checker.knows(name)))
    for (let number = 1; number <= this.#clientCount; number += 1)
      this.checker.expectKnown(`client-${number}`, this.sim.now + NOTICE_MS)
  }

  /** Runs until each client must have heard what its node knows. */
  async notifyClients(): Promise<void> {
    await this.sim.run(NOTICE_MS + 1)
  }

  /** Lets the open calls end, and checks that the valid nodes are one mesh. */
  async finish(): Promise<void> {
    const { sim, checker } = this
    this.#isOver = true
    const endsAt = sim.now + WIND_DOWN_MS
    await sim.runUntil(() => this.#openCalls === 0, WIND_DOWN_MS)
    while (this.#missingLinks.length > 0 && sim.now < endsAt) await sim.run(PAUSE_MS.views)
    for (const text of this.#missingLinks) checker.find('work', text)
    while (this.workload?.isDone === false && sim.now < endsAt + JOB_RERUN_MS) await sim.run(PAUSE_MS.views)
    this.workload?.judge()
    for (const line of sim.errors) if (!line.includes(` ms ${FORMER}: `)) checker.find('error', line)
    // A node that the script has cut off could not close.
    sim.crash(FORMER)
  }

  get #validNodes(): Node[] {
    return this.sim.names.filter((name) => name !== FORMER).map((name) => this.sim.node(name))
  }

  get #missingLinks(): string[] {
    return this.#validNodes.flatMap((node) => {
      const linked = node.status().peers.filter(({ state, proven }) => state === 'alive' && proven)
      return this.#validNodes
        .filter(({ name }) => name !== node.name && !linked.some((peer) => peer.name === name))
        .map(({ name }) => `${node.name} has no link to ${name} at the end`)
    })
  }

  #wrap(name: string, settings, world) {
    const { invitations, checker } = this
    const role = 'target' in settings ? 'client' : 'node'
    const security = invitations.securityOf(name, role, checker.diskOf(name))
    const own = {
      ...settings,
      security,
      ...(role === 'node' ? this.#contactsOf(name) : this.#clientTarget()),
    }
    return [own, name === FORMER ? this.#script.wrap(world) : checker.tap(name, role, world)]
  }

  #contactsOf(name: string) {
    const addressOf = (host) => this.invitations.addressOf(host)
    const { listed, isOnlySeed } = this.variant
    if (isOnlySeed && name !== NEWCOMER) return { peers: [], seeds: [addressOf(FORMER)] }
    if (!listed || !FOUNDERS.includes(name)) return { peers: [], seeds: [FORMER, 'alpha'].map(addressOf) }
    const entryOf = (peer) => ({ name: peer, address: addressOf(listed.includes(peer) ? FORMER : peer) })
    return { peers: [...FOUNDERS, ...listed].map(entryOf) }
  }

  #clientTarget() {
    const addresses = this.#target.seeds.map((seed) => this.invitations.addressOf(seed))
    return { target: { name: this.#target.node ?? describeEndpoints(addresses), addresses } }
  }

  #setUp(node: Node, name: string): void {
    this.workload?.handle(node)
    if (name === FORMER) {
      // These calls are still open when the former member becomes void.
      node.handle('hold', () => new Promise(() => {}))
      return
    }
    const { checker } = this
    checker.follow(node)
    node.on('message', () => checker.find('changed', `${name} took a text of the former member`))
    node.handle('work', (id, { from }) => {
      if (id === FORGED || (from === FORMER && checker.knows(name)))
        checker.find('changed', `${name} ran a handler for the former member`)
      else this.#runs.set(id, this.#runs.get(id) + 1)
      return id
    })
  }

  #work(name: string, party: Node | Client): void {
    const call = () => void (name === FORMER ? this.#callAsFormer(party) : this.#call(name, party))
    this.#every(PAUSE_MS.calls, call, name)
    if (FOUNDERS.includes(name)) this.#every(PAUSE_MS.calls, () => this.#callFormer(name, party), name)
  }

  #newCall(): number {
    return this.#runs.set(this.#runs.size, 0).size - 1
  }

  async #callAsFormer(node: Node): Promise<void> {
    if (!this.#isScripted) await node.call('work', this.#newCall()).catch(() => {})
  }

  /** A call with default options, which must succeed and run once. */
  async #call(name: string, party: Node | Client): Promise<void> {
    const { checker } = this
    const id = this.#newCall()
    const knew = checker.knows(name)
    const isThroughFormer = party.node === FORMER
    this.#openCalls += 1
    try {
      const answer = await party.call('work', id)
      const runs = this.#runs.get(id)
      if (answer === FORGED) checker.find('changed', `a reply of the former member settled a call of ${name}`)
      else if (answer !== id || runs !== 1) checker.find('work', `a call of ${name} ran ${runs} times`)
      else if (knew) checker.count(`answered calls of a ${groupOf(name)}`)
    } catch ({ code, message, outcome }) {
      // A client cannot learn what became of the calls that its node had when it became void.
      if (!knew && isThroughFormer && outcome === 'unknown') checker.count('calls cut off')
      else checker.find('work', `a call of ${name} failed with ${code}: ${message}`)
    }
    this.#openCalls -= 1
  }

  /** A call and a one-way message for the former member. No answer of it may settle them once it is void. */
  #callFormer(name: string, node: Node): void {
    const { checker } = this
    const believed = (what) =>
      checker.find('changed', `${what} of the former member settled a call of ${name}`)
    const options = { to: this.variant.listed && this.#run.random.below(4) === 0 ? ABSENT : FORMER }
    const knew = checker.knows(name)
    node.call('hold', 'secret', options).then(
      () => believed('a reply'),
      ({ message }) => {
        if (message.includes(FORGED)) believed('a rejection')
        else if (!knew && checker.knows(name)) checker.count('calls that were open at the former member')
      },
    )
    if (knew)
      node.send('hold', 'secret', options).then(
        () => believed('an acknowledgment'),
        () => {},
      )
  }

  /** Repeats a task until the end, in the process of `name` if that is given. */
  #every(ms: number, task: () => void, name?: string): void {
    const repeat = () => {
      if (this.#isOver) return
      task()
      this.#every(ms, task, name)
    }
    this.sim.after(1 + this.#run.random.below(2 * ms), repeat, name)
  }
}

function groupOf(name: string): string {
  if (name.startsWith('client-')) return 'client'
  return FOUNDERS.includes(name) ? 'founder' : 'newcomer'
}
