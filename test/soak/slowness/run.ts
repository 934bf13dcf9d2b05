/** Slowness costs time, never work. Where all replicas of a group die, somebody is told. */

import { announceFault } from '../quiet.ts'
import { below, scenarioOf, withSeed } from '../subject.ts'
import { FAULTS, failBesideBusy, pauseBusy } from './busy-observer.ts'
import { SlowDisk } from './slow-disk.ts'

const COUNT = 40
const WORK_MS = 300
const IDS = Array.from({ length: COUNT }, (_, id) => id)
const between = (random, least, most) => least + random.below(most - least + 1)
const lengths = (random, count, mostMs) => Array.from({ length: count }, () => between(random, 100, mostMs))
const lacking = (done, what) => (done.size === COUNT ? [] : [`${COUNT - done.size} ${what} are missing`])

/** Workers are killed from the oldest on, and restarted. With a keeper, that must lose nothing. */
async function killWorkers({ simulate, random }, { count, everyMs, turnMs }) {
  const workers = IDS.slice(0, count).map((id) => `w${id}`)
  const [done, gaps, keeps] = [new Set(), [], random.below(3) === 0]
  const setup = (node, name) => {
    const handle = (id) => sim.sleep(WORK_MS, name).then(() => done.add(id))
    if (name !== 'shop')
      void node.subscribe('orders', handle, { group: 'mail', onGap: (gap) => gaps.push(gap) })
    else if (keeps) node.keepFor({ group: 'mail' })
  }
  const sim = await simulate({ nodes: ['shop', ...workers], setup })
  await sim.run(3000)
  for (const [index, name] of workers.entries()) {
    for (let at = random.below(100); turnMs > 0 && at < 7000; at += turnMs + 3)
      sim.after(at, () => sim.isUp(name) && sim.stall(name, turnMs))
    sim.after(1000 + index * everyMs, () => sim.crash(name))
    sim.after(1001 + index * everyMs + random.below(turnMs > 0 ? 10 : 3000), () => sim.launch(name))
  }
  for (const id of IDS) sim.after(200 * id, () => sim.node('shop').publish('orders', id), 'shop')
  await sim.run(40_000)
  // A message that was running in three crashes is reported as failed.
  for (const { reason, first } of gaps) if (reason === 'failed') done.add(first - 1)
  const isTold =
    gaps.some(({ reason }) => reason === 'group-lost') || sim.trace.some((line) => /All replicas/.test(line))
  return { findings: isTold && !keeps ? [] : lacking(done, 'orders'), done }
}

/** A node with retained values and the backlog of a group stops, just after its successor has joined. */
async function handOver({ simulate }, { network, bytes, busyMs }) {
  const sim = await simulate({ nodes: ['old', 'new'], network })
  const [old, next] = [sim.node('old'), sim.node('new')]
  const [done, values] = [new Set(), new Set()]
  old.keepFor('orders', { group: 'mail' })
  await sim.run(2000)
  for (const id of IDS) {
    await sim.settle(old.publish('orders', [id, 'x'.repeat(bytes)]))
    await sim.settle(old.publish(`config/${id}`, [id, 'x'.repeat(bytes)], { retain: true }))
  }
  await sim.run(70_000)
  void next.subscribe('orders', ([id]) => done.add(id), { group: 'mail' })
  await sim.runUntil(() => old.peers()[0].announced['zmqnet.groups'] !== undefined, 1000)
  if (busyMs > 0) sim.stall('new', busyMs)
  announceFault('a planned stop')
  await sim.settle(old.close(), 300_000)
  await sim.run(20_000)
  await sim.settle(next.subscribe('config/+', ([id]) => values.add(id), { retained: true }))
  await sim.run(3000)
  return { findings: [...lacking(done, 'orders'), ...lacking(values, 'values')], done }
}

async function slowCommits({ simulate, random }) {
  const disk = new SlowDisk()
  const nodes = ['pi', 'a', 'b'].slice(0, between(random, 1, 3))
  const sim = await simulate({ nodes, store: ['pi'], jobs: true, wrapStore: disk.wrap })
  const [node, runs] = [sim.node('pi'), []]
  await sim.settle(Promise.all(IDS.map((id) => node.jobs.add('thumbnail', id))))
  announceFault('a slow disk')
  Object.assign(disk, { sim, syncMs: between(random, 1000, 4000) })
  node.handle('thumbnail', (id) => void runs.push(id), { concurrency: 2 })
  // Each candidate may lose its lock once before it knows how slow the disk is.
  await sim.run(60_000 * nodes.length + COUNT * disk.syncMs)
  const done = new Set(runs)
  const twice = runs.length > done.size ? ['a job ran twice'] : []
  const findings = [...lacking(done, `jobs at ${disk.syncMs} ms for a commit`), ...twice]
  disk.syncMs = 0
  return { findings, done }
}

async function pauseAll({ simulate, random }) {
  const sim = await simulate({ nodes: ['hub', 'shop'] })
  const web = await sim.client('hub')
  const [done, orders, rows, findings] = [new Set(), new Set(), new Set(), []]
  const onGap = ({ reason }) => findings.push(`the gap ${reason}`)
  await sim.settle(web.subscribe('orders', (id) => done.add(id), { onGap }))
  await sim.settle(web.subscribe('orders', (id) => orders.add(id), { group: 'mail', onGap }))
  sim.node('shop').handle('rows', async function* () {
    for (const id of IDS) {
      await sim.node('shop').publish('orders', id)
      yield await sim.sleep(WORK_MS, 'shop').then(() => id)
    }
  })
  await sim.run(2000)
  const [atMs, forMs] = [between(random, 500, 9000), between(random, 5000, 600_000)]
  for (const name of ['hub', 'shop', 'client-1']) {
    sim.after(atMs, () => sim.pause(name))
    sim.after(atMs + forMs + random.below(200), () => sim.resume(name))
  }
  const read = async () => {
    for await (const id of web.stream('rows')) rows.add(id)
  }
  await sim.settle(read(), 700_000)
  await sim.run(10_000)
  findings.push(...lacking(done, 'messages'), ...lacking(orders, 'orders'), ...lacking(rows, 'rows'))
  return { findings, done }
}

export const SCENARIOS = {
  'replicas-die': (run) => killWorkers(run, { count: between(run.random, 1, 3), everyMs: 0, turnMs: 0 }),
  'kills-outrun-election': (run) =>
    killWorkers(run, { count: 5, everyMs: 1000, turnMs: between(run.random, 100, 400) }),
  'successor-computes': (run) =>
    handOver(run, { network: {}, bytes: 100, busyMs: between(run.random, 1000, 14_000) }),
  'thin-link': (run) =>
    handOver(run, { network: { bytesPerSecond: between(run.random, 1e5, 1e6) }, bytes: 60_000 }),
  'slow-commits': slowCommits,
  'all-pause': pauseAll,
  'busy-beside-failure': (run) =>
    failBesideBusy(run, {
      role: ['client', 'member'][run.random.below(2)],
      fault: Object.keys(FAULTS)[run.random.below(3)],
      turnsMs: lengths(run.random, between(run.random, 1, 4), 1000),
    }),
  'busy-and-paused': (run) =>
    pauseBusy(run, {
      turnsMs: lengths(run.random, between(run.random, 1, 4), 3000),
      pausesMs: lengths(run.random, COUNT, between(run.random, 1000, 60_000)),
    }),
}

export async function play(plan) {
  const { name, scenario } = scenarioOf(SCENARIOS, plan)
  const { findings, done } = await withSeed(plan.seed, scenario)
  return { findings: findings.map((text) => `${name}: ${text}`), counts: { done: done.size } }
}

export const shortfalls = (counts) => below(counts, { done: COUNT / 4 })
