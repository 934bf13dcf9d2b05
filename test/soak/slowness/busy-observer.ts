/** A process that never stops computing finds a node that has failed, and blames no healthy one (L10). */

const NOTICE_MS = 25_000
/** A will follows the verdict by its grace period of 5 s and three excused stalls. */
const WILL_MS = 10_000
/** The event loop runs this long between two stalls. */
const GAP_MS = 2

export const FAULTS = {
  frozen: (sim) => sim.pause('alpha'),
  hung: (sim) => sim.stall('alpha', NOTICE_MS + WILL_MS),
  'half-open': (sim, observer) => sim.forgetConnections(observer),
}

/** Blocks a process again and again, for each of `turnsMs` in rotation. Returns a function that stops it. */
function compute(sim, name, turnsMs) {
  let isStopped = false
  const turn = (index) => {
    if (isStopped) return
    const ms = turnsMs[index % turnsMs.length]
    sim.stall(name, ms)
    sim.after(ms + GAP_MS, () => turn(index + 1))
  }
  turn(0)
  return () => (isStopped = true)
}

/** Starts two members and a client of alpha. `seen` gets the members' verdicts and alpha's will. */
async function start(simulate) {
  const seen = new Map()
  const note = (what) => void (seen.has(what) || seen.set(what, sim.now))
  const setup = (node, name) => {
    node.handle('who', () => name)
    for (const state of ['dead', 'hung']) node.on(`peer:${state}`, ({ peer }) => note(`${peer} is ${state}`))
  }
  const sim = await simulate({ nodes: ['alpha', 'bravo'], setup })
  const client = await sim.client({ seeds: ['alpha'] })
  await sim.settle(sim.node('alpha').will('status', 'offline'))
  await sim.settle(sim.node('bravo').subscribe('status', () => note('the will is published')))
  await sim.settle(client.subscribe('news', () => {}))
  await sim.run(3000)
  return { sim, client, seen }
}

/** Alpha fails while its client or the other member computes. */
export async function failBesideBusy({ simulate }, { role, fault, turnsMs }) {
  const { sim, client, seen } = await start(simulate)
  const [caller, name] = role === 'client' ? [client, 'client-1'] : [sim.node('bravo'), 'bravo']
  const [done, findings] = [new Set(), []]
  const stop = compute(sim, name, turnsMs)
  await sim.run(5000)
  FAULTS[fault](sim, name)
  const to = role === 'member' && fault === 'half-open' ? 'alpha' : 'bravo'
  const call = (id) => caller.call('who', null, { to }).then(() => done.add(id))
  for (let at = 0; at < NOTICE_MS + WILL_MS; at += 1000) sim.after(at, () => call(at).catch(() => {}), name)
  await sim.run(NOTICE_MS)
  if (done.size === 0) findings.push('no call was answered')
  const verdict = { frozen: 'alpha is dead', hung: 'alpha is hung' }[fault]
  if (verdict !== undefined && !seen.has(verdict)) findings.push(`nobody saw that ${verdict}`)
  await sim.run(WILL_MS)
  stop()
  const willMs = seen.get('the will is published') - seen.get('alpha is dead')
  if (fault === 'frozen' && !(willMs <= WILL_MS)) findings.push('the will is late')
  if (seen.has('bravo is dead') || (fault !== 'frozen' && seen.has('alpha is dead')))
    findings.push('a running node was declared dead')
  return { findings: findings.map((text) => `${text} (${role}, ${fault}, turns of ${turnsMs} ms)`), done }
}

/** Nothing fails. A member and a client compute, and all processes are paused together again and again. */
export async function pauseBusy({ simulate }, { turnsMs, pausesMs }) {
  const { sim, client, seen } = await start(simulate)
  const names = ['alpha', 'bravo', 'client-1']
  const stops = names.slice(1).map((name) => compute(sim, name, turnsMs))
  const done = new Set()
  await sim.run(20_000)
  for (const id of pausesMs.keys()) {
    const call = () => client.call('who', null, { to: 'bravo', timeout: 3_000_000 }).then(() => done.add(id))
    sim.after(0, () => call().catch(() => {}), 'client-1')
    for (const name of names) sim.pause(name)
    await sim.run(pausesMs[id])
    for (const name of names) sim.resume(name)
    await sim.run(10)
  }
  await sim.run(20_000)
  for (const stop of stops) stop()
  // Bravo may not get a turn between the pauses, so alpha may rightly find it hung.
  const findings = [...seen.keys()].filter((what) => what !== 'bravo is hung')
  if (client.node !== 'alpha') findings.push('the client has left a healthy node')
  if (done.size < pausesMs.length) findings.push(`${pausesMs.length - done.size} calls were not answered`)
  return { findings, done }
}
