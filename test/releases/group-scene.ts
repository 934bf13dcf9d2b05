/** The group "mail" with parties of two versions, a publisher of each, and a record of what has run. */

import { setImmediate, setTimeout } from 'node:timers/promises'
import { HANGS_MS, signal, until, within } from '../support/mesh.ts'
import { start } from '../support/release-nodes.ts'

export const FILTER = 'orders/+'
const POLL_MS = 10

export class Scene {
  /** The messages in the order of their start. Their values count from 0. */
  runs = []
  gaps = []
  shops = []
  published = 0
  #t
  #nodes = []
  #clients = []
  #runningKeys = new Set()
  #overlaps = []
  #held = new Set()
  #gate = signal()

  static async create(t, versions) {
    const scene = new Scene()
    scene.#t = t
    for (const [index, version] of versions.entries())
      scene.shops.push(await scene.node(version, `shop-${index}`))
    return scene
  }

  get #seeds() {
    return this.shops.slice(0, 1).map(({ address }) => address)
  }

  /** Resolves when the node and all others know each other. */
  async node(version, name) {
    const node = await start(this.#t, version, { name, seeds: this.#seeds })
    const knows = (one, other) =>
      one.peers().some((peer) => peer.name === other.name && peer.state === 'alive')
    await until(() => this.#nodes.every((other) => knows(node, other) && knows(other, node)), 'the mesh')
    this.#nodes.push(node)
    return node
  }

  /** A client that may move to other nodes. */
  async client({ library }, { address }) {
    const client = await library.connect({ seeds: [address], timeout: HANGS_MS })
    this.#t.teardown(() => client.close({ drain: 0 }))
    this.#clients.push(client)
    return client
  }

  /** A node with a member. */
  async member(version, name, options) {
    return await this.join(await this.node(version, name), options)
  }

  async keeper(version, name) {
    const node = await this.node(version, name)
    node.keepFor(FILTER, { group: 'mail' })
    return node
  }

  /** Makes a node or client a member. */
  async join(party, { orderBy = 'topic', concurrency = 1, ...more } = {}) {
    const handle = async (id, { topic, from, headers, repeated }) => {
      const key = orderBy === 'topic' ? topic : headers[orderBy.header]
      this.runs.push({ id, party, stream: `${from} ${topic}`, repeated })
      if (this.#runningKeys.has(key)) this.#overlaps.push(id)
      this.#runningKeys.add(key)
      await (this.#held.has(party) ? this.#gate.promise : setImmediate())
      this.#runningKeys.delete(key)
    }
    const onGap = (gap) => void this.gaps.push(gap)
    await party.subscribe(FILTER, handle, { group: 'mail', orderBy, concurrency, onGap, ...more })
    return party
  }

  runsAt(party) {
    return this.runs.filter((run) => run.party === party)
  }

  /** The handlers that start at these parties do not end before `release`. */
  hold(...parties) {
    for (const party of parties) this.#held.add(party)
  }

  release() {
    this.#held.clear()
    this.#gate.resolve()
  }

  /** The shops take turns, so with an odd number of `keys` each topic has both publishers. */
  async publish(count, { keys = 1, headersOf = () => ({}) } = {}) {
    const sent = Array.from({ length: count }, () => {
      const id = this.published++
      const options = { until: 'all', headers: headersOf(id) }
      return this.shops[id % 2].publish(`orders/${id % keys}`, id, options)
    })
    await Promise.all(sent)
  }

  /** Publishes until the party runs a message that does not end. All later ones of that key then wait. */
  async blockAt(party) {
    const before = this.runsAt(party).length
    this.hold(party)
    // The leader gives the messages to its members in turn.
    for (let tries = 0; this.runsAt(party).length === before; tries += 1) {
      if (tries === 100) throw new Error('The member gets no message')
      await this.publish(1)
      await this.#allStarted()
    }
  }

  /** Waits until this node leads, and its figures have these values. It asks through both shops. */
  async ledBy({ name }, wanted = {}) {
    const giveUpAt = performance.now() + HANGS_MS
    for (const shop of this.shops)
      for (;;) {
        const call = { to: name, wait: HANGS_MS, timeout: HANGS_MS }
        const [group] = (await shop.call('zmqnet.status', 'own groups', call)).groups
        const figures = group && { ...group, workers: group.workers.length, keepers: group.keepers.length }
        if (figures && Object.entries(wanted).every(([key, value]) => figures[key] === value)) break
        if (performance.now() > giveUpAt)
          throw new Error(`${name} does not lead with ${JSON.stringify(wanted)}: ${JSON.stringify(group)}`)
        await setTimeout(POLL_MS)
      }
  }

  async close(party) {
    this.#nodes = this.#nodes.filter((node) => node !== party)
    await within(HANGS_MS, party.close({ drain: 2 * HANGS_MS }), 'the close')
  }

  async #allStarted() {
    await until(() => this.runs.length >= this.published || this.gaps.length > 0, 'the start of all messages')
  }

  /** Asserts that each message runs exactly once, alone in its key, and in the order of its publisher. */
  async assertEachOnce() {
    this.release()
    await this.#allStarted()
    // A repeat may still wait in the group, and the last member runs it before it closes.
    for (const party of [...this.#clients, ...this.#nodes.toReversed()])
      if (!this.shops.includes(party)) await this.close(party)
    const counts = new Array(this.published).fill(0)
    const [latest, late] = [new Map(), []]
    for (const { id, stream } of this.runs) {
      counts[id] += 1
      if (id < latest.get(stream)) late.push(id)
      latest.set(stream, id)
    }
    const notOnce = counts.flatMap((count, id) => (count === 1 ? [] : `${id} ran ${count} times`))
    this.#t.deepEqual(
      { gaps: this.gaps, notOnce, late, overlaps: this.#overlaps },
      { gaps: [], notOnce: [], late: [], overlaps: [] },
    )
  }
}
