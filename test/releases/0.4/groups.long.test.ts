/** Groups beside release 0.4, which has none. ZMQNET_EVENTS=100000 is the full size of the restart. */

import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { startScript } from '../../support/child.ts'
import { freePorts, HANGS_MS, local, quiet, temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { withRelease } from './release.ts'

const EVENTS = Number(process.env.ZMQNET_EVENTS ?? 20_000)
const WORKER = new URL('./group-worker.js', import.meta.url)
const sum = (numbers) => numbers.reduce((all, each) => all + each, 0)

/** All processes that have worked in the group, and what they have recorded. */
class Workers {
  all = []
  #t
  #folder

  constructor(t) {
    this.#t = t
    this.#folder = temporaryFolder(t)
    t.teardown(() => {
      if (t.passed) return
      for (const { role, handled, running } of this.all) t.log(role.options.name, handled(), running.err)
    })
  }

  async start(role) {
    const file = join(this.#folder, String(this.all.length))
    const running = startScript(this.#t, WORKER, [JSON.stringify({ ...role, file })], { stdio: 'pipe' })
    const handled = () => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) / 4
    const worker = { role, file, running, handled }
    this.all.push(worker)
    await running.until((out) => out.includes('joined\n'), 'join')
    return worker
  }

  async close({ running }) {
    running.endInput()
    const { code, err } = await running.ended()
    this.#t.is(code, 0, err)
  }

  get handled() {
    return sum(this.all.map(({ handled }) => handled()))
  }

  get gaps() {
    return this.all.flatMap(({ running }) => running.lines.filter((line) => line !== 'joined'))
  }

  /** The first events that did not run exactly once. */
  get faults() {
    const runs = new Array(EVENTS).fill(0)
    for (const { file } of this.all)
      for (const number of new Uint32Array(new Uint8Array(readFileSync(file)).buffer)) runs[number] += 1
    return runs.flatMap((count, number) => (count === 1 ? [] : `${number} ran ${count} times`)).slice(0, 20)
  }
}

/** Publishes numbered events, in as many shares as there are steps. */
function publisherAt(shop, steps) {
  let next = 0
  let step = 0
  const publish = async (count) => {
    for (const end = next + count; next < end; next += 1) await shop.publish(`orders/${next % 50}`, next)
  }
  /** Each burst is a hundredth of what is left, and the last come slowly, so a share lasts on any machine. */
  return async function during(work) {
    step += 1
    const end = Math.round((EVENTS * step) / steps)
    let isOver = false
    const working = work().finally(() => {
      isOver = true
    })
    while (!isOver && next < end) {
      await publish(Math.ceil((end - next) / 100))
      await Promise.race([working, quiet(Math.max(20, 8000 / (end - next + 1)))])
    }
    const left = end - next
    await working
    await publish(left)
    return left
  }
}

async function passesRollingRestart(t, release) {
  const shop = await release.library.createNode({ name: 'shop', bind: local(0), seeds: [] })
  t.teardown(() => shop.close({ drain: 0 }))
  const seeds = (await freePorts(3)).map(local)
  const workers = new Workers(t)
  const members = []
  // One after the other, so that each member leads when it closes.
  for (const [index, bind] of seeds.entries())
    members.push(await workers.start({ options: { name: `member-${index}`, bind, seeds: [shop.address] } }))
  const clients = await Promise.all([1, 2].map(() => workers.start({ isClient: true, options: { seeds } })))
  const first = [members[0], clients[0], members[1], members[2], clients[1]]
  const during = publisherAt(shop, first.length)
  for (const old of first) {
    const name = old.role.options.name ?? 'a client'
    const left = await during(async () => {
      const before = old.handled()
      await until(() => old.handled() > before, `an event at ${name} before its restart`)
      await workers.close(old)
      const fresh = await workers.start(old.role)
      await until(() => fresh.handled() > 0, `an event at ${name} after its restart`)
    })
    t.true(left > 0, `the publisher ran out of events during the restart of ${name}`)
  }
  // Only a group that stands still meets the deadline.
  for (let count = workers.handled; count < EVENTS && workers.gaps.length === 0; count = workers.handled)
    await until(() => workers.handled > count || workers.gaps.length > 0, `more than ${count} events`)
  // A repeat may still wait in the group, and the last worker runs it before it closes.
  for (const worker of workers.all.filter((each) => !first.includes(each)).sort(clientsFirst))
    await workers.close(worker)
  t.deepEqual({ gaps: workers.gaps.slice(0, 20), faults: workers.faults }, { gaps: [], faults: [] })
}

function clientsFirst(one, other) {
  return Number(other.role.isClient ?? false) - Number(one.role.isClient ?? false)
}

test.serial(
  'a group handles each message of a 0.4 publisher once during a rolling restart of its workers',
  withRelease,
  passesRollingRestart,
)

test.serial(
  'subscribe() with a group at a 0.4 node rejects with UNKNOWN_VERB and asks for an upgrade',
  withRelease,
  async (t, release) => {
    const node = await release.library.createNode({ name: 'old', bind: local(0), seeds: [] })
    t.teardown(() => node.close({ drain: 0 }))
    const client = await today.library.connect({ seeds: [node.address], timeout: HANGS_MS })
    t.teardown(() => client.close({ drain: 0 }))
    for (const handler of [[() => t.fail()], []]) {
      // The code says that the node has refused it, and that no deadline has passed.
      await t.throwsAsync(client.subscribe('orders/+', ...handler, { group: 'mail' }), {
        code: 'UNKNOWN_VERB',
        message: /in the group "mail": "old" runs a release without groups; upgrade it$/,
      })
    }
    const plain = await client.subscribe('orders/+')
    await node.publish('orders/1', 1)
    t.like((await plain.next()).value, { value: 1 })
  },
)
