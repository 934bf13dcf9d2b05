/**
 * Programs of a secure mesh that compute, with default options and the real times. Each program is a process,
 * which blocks its event loop without using the processor.
 */

import { fileURLToPath } from 'node:url'
import test from 'ava'
import { startProgram } from '../support/child.ts'
import { HANGS_MS, portOf, startNode, until } from '../support/mesh.ts'
import { secureFiles } from '../support/secure-mesh.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'

const PATIENT = { wait: 10 * HANGS_MS, deadline: 10 * HANGS_MS }
const MAX_STEPS = 20

/** Runs `body` as an async function, which has `zmqnet`, `options`, `compute` and `nextTurn`. */
function run(t, options, body: string) {
  const script = `const zmqnet = require(${JSON.stringify(fileURLToPath(import.meta.resolve('zmqnet')))})
    const compute = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    const nextTurn = () => new Promise(setImmediate)
    const log = { debug() {}, info() {}, warn: console.error, error: console.error }
    const options = { ...${JSON.stringify(options)}, log }
    void (async () => { ${body} })()`
  return startProgram(t, process.execPath, ['--input-type=commonjs', '-e', script], {
    deadlineMs: PATIENT.deadline,
  })
}

/** Starts a worker in this process. The returned peers reach it through a proxy. */
async function startWorker(t) {
  t.timeout(PATIENT.deadline)
  const { peers, invite } = await secureFiles(t, ['worker', 'node'], ['client'])
  const [worker, node] = peers.peers
  const proxy = await TcpProxy.start(t, portOf(peers, 'worker'))
  const address = `${worker.address.split('@')[0]}@${proxy.address}`
  const proxied = { ...peers, peers: [{ ...worker, address }, node] }
  const bind = worker.address.split('@')[1]
  const started = await startNode(t, { name: 'worker', peers: proxied, bind, invite: invite('worker') })
  started.handle('echo', (body) => body)
  return { proxy, address, optionsOf: (name) => ({ peers: proxied, invite: invite(name) }) }
}

const START = { client: `zmqnet.connect('worker', options)`, node: 'zmqnet.createNode(options)' }
const ECHO = `self.call('echo', 'a reply', { to: 'worker', ...${JSON.stringify(PATIENT)} })`

for (const role of ['client', 'node'])
  for (const stepMs of [1500, 5000])
    for (const when of ['its start', 'a redial'])
      test(`a ${role} that blocks its event loop in steps of ${stepMs} ms completes its handshake at ${when}`, async (t) => {
        const { proxy, optionsOf } = await startWorker(t)
        const redial = `await ${ECHO}
          console.log('linked')
          await require('node:events').once(process.stdin, 'data')`
        const program = run(
          t,
          optionsOf(role),
          `const self = await ${START[role]}
          ${when === 'a redial' ? redial : ''}
          let outcome
          ${ECHO}.catch(String).then((result) => (outcome = result))
          for (let step = 0; step < ${MAX_STEPS} && outcome === undefined; step += 1) {
            compute(${stepMs})
            await nextTurn()
          }
          console.log(outcome)`,
        )
        let earlier = ''
        if (when === 'a redial') {
          t.is(await program.line(), 'linked')
          // A busy worker may have been late for the first link, before the program computed at all.
          earlier = program.err
          proxy.drop()
          program.write('go')
        }
        t.is(await program.line(), 'a reply', program.err)
        t.notRegex(program.err.slice(earlier.length), /handshake|no answer/)
      })

test('a node joins through a seed while it blocks its event loop in steps of 5000 ms', async (t) => {
  const { address, optionsOf } = await startWorker(t)
  const body = `const self = await ${START.node}
    let outcome
    ${ECHO}.catch(String).then((result) => (outcome = result))
    for (let step = 0; step < ${MAX_STEPS} && outcome === undefined; step += 1) {
      compute(5000)
      await nextTurn()
    }
    console.log(outcome)`
  const program = run(t, { invite: optionsOf('node').invite, seeds: [address] }, body)
  t.is(await program.line(), 'a reply', program.err)
  t.notRegex(program.err, /handshake|no answer/)
})

test('a client that blocks its event loop for 10 s after connect() gets its reply and logs no warning', async (t) => {
  const { optionsOf } = await startWorker(t)
  const body = `const self = await ${START.client}
    await nextTurn()
    compute(10_000)
    console.log(await ${ECHO})`
  const program = run(t, optionsOf('client'), body)
  t.deepEqual([await program.line(), program.err], ['a reply', ''])
})

test('a node whose handler blocks the event loop for 15 s is seen as hung, never as dead', async (t) => {
  t.timeout(PATIENT.deadline)
  const { peers, invite } = await secureFiles(t, ['worker', 'caller'])
  const body = `(await zmqnet.createNode(options)).handle('work', () => compute(15_000) ?? 'done')
    console.log('listens')`
  await run(t, { peers, invite: invite('worker') }, body).line()
  const caller = await startNode(t, { peers, invite: invite('caller') })
  await caller.ready(HANGS_MS)
  const states = new Set()
  let outcome: unknown
  void caller
    .call('work', undefined, PATIENT)
    .catch(String)
    .then((result) => (outcome = result))
  const look = () => {
    const [{ state, hung }] = caller.peers()
    states.add(hung ? 'hung' : state)
    return outcome
  }
  t.is(await until(look, 'the call has ended', PATIENT.deadline), 'done')
  t.deepEqual([states.has('hung'), states.has('dead')], [true, false])
})
