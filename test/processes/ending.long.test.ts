/**
 * How processes with nodes end: by themselves once everything is closed, and without a trace in those that go
 * on.
 */

import { readdirSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'
import { connect, createNode } from '../../src/index.ts'
import { startProgram } from '../support/child.ts'
import { EventLog, HANGS_MS, peersOf, startMesh, startNode, until, within } from '../support/mesh.ts'
import { NodeProcess } from '../support/node-processes.ts'

/**
 * Ends a test that hangs, in milliseconds: how soon a machine starts and ends processes is not what is
 * tested.
 */
const ENDS_MS = 2 * HANGS_MS
const library = new URL('../../src/index.js', import.meta.url).href

/**
 * Runs a program of its own that has `library`, `peers` and the names of the library at hand; gives its end.
 */
async function run(t: ExecutionContext, peers: unknown, program: string): Promise<string> {
  const source = `import { connect, createNode } from ${JSON.stringify(library)}
    const peers = ${JSON.stringify(peers)}
    ${program}`
  const options = { cwd: '.', deadlineMs: ENDS_MS }
  const child = startProgram(t, process.execPath, ['--input-type=module', '-e', source], options)
  const { code, signal, out } = await child.ended()
  return `${code ?? signal} ${out}`
}

test('a process exits by itself after node.close(), and its peer gets peer:left', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const bravo = await NodeProcess.start(t, { name: 'bravo', peers })
  await alpha.ready()
  const events = new EventLog(alpha)
  await bravo.order({ kind: 'close', options: {} })
  const closedAt = performance.now()
  t.is(await within(ENDS_MS, bravo.ended, 'the process'), 0)
  t.log(`ended ${(performance.now() - closedAt).toFixed(0)} ms after its close`)
  await events.first('peer:left bravo')
  t.is(events.count('peer:dead bravo'), 0)
})

test('a process exits after close() despite an unreachable peer, a pending call and an events() iterator', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const program = `
    const node = await createNode({ name: 'alpha', peers })
    node.call('x', 1, { to: 'bravo' }).catch((error) => console.log(error.code))
    const reading = (async () => { for await (const _ of node.events()); })()
    await node.close({ drain: 100 })
    await reading
    console.log('closed')`
  t.is(await run(t, peers, program), '0 CLOSED\nclosed\n')
})

test('process.exit() emits a warning if a published message has not left the node', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const bravo = await startNode(t, { name: 'bravo', peers })
  await bravo.subscribe('news', () => {})
  const exitAfter = (steps) =>
    run(
      t,
      peers,
      `process.on('warning', ({ name, message }) => /exits/.test(message) && console.log(name, message))
      const node = await createNode({ name: 'alpha', peers })
      ${steps}
      process.exit()`,
    )
  const warning = /^0 ZmqnetWarning .* may be lost; await node.close\(\)/
  const confirmed = "await node.ready(30_000); await node.publish('news', 1, { until: 1 })"
  t.regex(await exitAfter("node.publish('news', 1)"), warning)
  t.regex(await exitAfter(`${confirmed}; await node.publish('news', 2)`), warning)
  t.is(await exitAfter(confirmed), '0 ')
  t.is(await exitAfter("await node.publish('news', 1); await node.close({ drain: 0 })"), '0 ')
})

test('a process exits after close() although a handler never resolves', async (t) => {
  const peers = await peersOf(['alpha'])
  const program = `
    const node = await createNode({ name: 'alpha', peers })
    node.handle('never', () => new Promise(() => {}))
    const client = await connect('alpha', { peers, timeout: 30000 })
    client.call('never').catch((error) => console.log(error.code))
    await client.ping()
    await client.close({ drain: 50 })
    await node.close({ drain: 50 })
    console.log('closed')`
  t.is(await run(t, peers, program), '0 CLOSED\nclosed\n')
})

test('a process exits by itself after a failed createNode and a failed connect', async (t) => {
  const { peers } = await startMesh(t, ['alpha'])
  const away = await peersOf(['bravo'])
  const program = `
    await createNode({ name: 'alpha', peers }).catch((error) => console.log(error.code))
    await connect('bravo', { peers: ${JSON.stringify(away)}, timeout: 50 }).catch((error) => console.log(error.code))`
  t.is(await run(t, peers, program), '0 ADDRESS_IN_USE\nNOT_SENT\n')
})

/** File descriptors of this process; 0 where the system does not tell. */
function descriptors(): number {
  try {
    return readdirSync('/proc/self/fd').length
  } catch {
    return 0
  }
}

test('200 clients that connect and close leak no file descriptors or handles', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha'])
  const cycle = async (): Promise<void> => {
    const client = await connect('alpha', { peers, timeout: HANGS_MS })
    await client.ping()
    await client.close()
  }
  for (let round = 0; round < 20; round += 1) await cycle()
  const before = descriptors()
  const resources = process.getActiveResourcesInfo().length
  for (let round = 0; round < 200; round += 1) await cycle()
  await until(() => descriptors() <= before + 20, 'the descriptors are given back')
  t.log(`${before} descriptors before, ${descriptors()} after; ${resources} resources before`)
  await until(() => process.getActiveResourcesInfo().length <= resources + 5, 'the handles are given back')
  t.is(alpha.status().counters.violations, 0)
})

test('50 nodes that start and close leak no file descriptors', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const cycle = async (): Promise<void> => {
    const nodes = await Promise.all(['alpha', 'bravo'].map((name) => createNode({ name, peers })))
    await Promise.all(nodes.map((node) => node.ready()))
    await Promise.all(nodes.map((node) => node.close()))
  }
  for (let round = 0; round < 5; round += 1) await cycle()
  const before = descriptors()
  for (let round = 0; round < 25; round += 1) await cycle()
  await until(() => descriptors() <= before + 20, 'the descriptors are given back')
  t.log(`${before} descriptors before, ${descriptors()} after`)
  t.pass()
})

test('E6: a background close() keeps the process alive until the drain finishes or is aborted', async (t) => {
  const peers = await peersOf(['alpha'])
  const program = `
    const node = await createNode({ name: 'alpha', peers })
    const client = await connect('alpha', { peers, timeout: 30000 })
    const begun = new Promise((resolve) => node.handle('hang', () => new Promise(() => resolve())))
    node.handle('work', () => new Promise((resolve) => setTimeout(resolve, 200, 'worked').unref()))
    client.call('work').then(console.log)
    node.call('hang', 0, { to: 'alpha', deadline: 600_000 }).catch(() => console.log('cut off'))
    await Promise.all([begun, client.ping()])
    await client.close({ drain: 600_000, background: true })
    await node.close({ drain: 600_000, background: true })
    console.log('begun')
    client.close().then(() => node.close({ background: true, signal: AbortSignal.abort() }))`
  t.is((await run(t, peers, program)).trim(), '0 begun\nworked\ncut off')
})
