/** The guide to other languages and its reference. Their Python runs in python3, with their commands. */

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { freePorts, HANGS_MS, peersOf, startMesh, startNode } from '../../support/mesh.ts'
import { skipsWithout } from '../../support/skip.ts'
import { blockWith } from '../blocks.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'
import { commandsWith, type Terminal, terminalFor } from './terminal.ts'

const GUIDE = 'docs/guides/other-languages.md'
const REFERENCE = 'docs/reference/http.md'
const TOKEN = 'secret'
const WORKER = blockWith(GUIDE, 'serve_forever')
const [, PYTHON = '', HANDLE = '', SERVE = ''] = commandsWith(GUIDE, 'python3 worker.py')

/** Saves the two programs, and starts the worker with its node. */
async function startWorker(t: ExecutionContext, worker: string) {
  const terminal = await terminalFor(t, [8000, 9464], { ZMQNET_HTTP_TOKEN: TOKEN })
  writeFileSync(join(terminal.folder, 'worker.py'), terminal.own(worker))
  writeFileSync(join(terminal.folder, 'caller.py'), terminal.own(blockWith(GUIDE, 'urlopen')))
  terminal.start(PYTHON)
  return { terminal, handle: terminal.start(HANDLE) }
}

async function startGateway(terminal: Terminal, command: string): Promise<void> {
  const gateway = terminal.start(command)
  await gateway.until(() => gateway.output.includes(terminal.own('http://127.0.0.1:9464')), 'gateway')
}

function post(url: string, body: string, more: Record<string, string> = {}): Promise<Response> {
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json', ...more }
  return fetch(url, { method: 'POST', headers, body })
}

test.serial('the guide\'s Python caller and curl get the result of the Python worker "square"', async (t) => {
  if (skipsWithout(t, 'python3', 'curl')) return
  const { terminal, handle } = await startWorker(t, WORKER)
  await startGateway(terminal, SERVE)
  t.is(await terminal.run(blockWith(GUIDE, 'python3 caller.py')), '49\n')
  t.is((await terminal.run(blockWith(GUIDE, 'deadline=5m'))).trim(), '49')

  t.is((await handle.end('SIGTERM')).code, 0)
  const response = await post(terminal.own('http://127.0.0.1:9464/call/square'), '7')
  const { message: _, ...error } = JSON.parse(blockWith(GUIDE, 'NO_PROVIDER'))
  t.is(response.status, 503)
  t.like(await response.json(), error)
})

test.serial("curl receives the events of the guide's streaming worker", async (t) => {
  if (skipsWithout(t, 'python3', 'curl')) return
  const method = blockWith(GUIDE, 'last + 1')
  const { terminal } = await startWorker(t, WORKER.replace(/^ {4}def do_POST.*\n(?: .*\n)+/m, method))
  await startGateway(terminal, blockWith(GUIDE, '--drain 1m'))
  const waiting = terminal.own('http://127.0.0.1:9464/call/square?wait=20s')
  await (await post(waiting, '0', { accept: 'text/event-stream' })).text()
  t.is((await terminal.run(blockWith(GUIDE, 'curl -N'))).trim(), blockWith(GUIDE, 'data: 4').trim())
})

test.serial('zmqnet handle serves calls with a shell command, as the guide shows', async (t) => {
  if (skipsWithout(t, 'python3')) return
  const terminal = await terminalFor(t, [])
  const [handle = '', call = ''] = commandsWith(GUIDE, 'handle cube')
  const worker = terminal.start(handle)
  await worker.until(() => /listen/i.test(worker.output), 'start')
  t.is((await terminal.run(call)).trim(), '27')
})

test.serial(
  "the reference's HTTP worker accepts both a body with Content-Length and a chunked upload",
  async (t) => {
    if (skipsWithout(t, 'python3')) return
    await startWorker(t, blockWith(REFERENCE, 'def pieces'))
    const caller = await libraryFor(t).createNode({ network: 'farm' })
    const patient = { wait: HANGS_MS, deadline: HANGS_MS }
    t.deepEqual(await caller.call('square', Buffer.alloc(5), patient), { size: 5 })
    const input = [Buffer.alloc(70_000), Buffer.alloc(3)]
    t.deepEqual(await caller.call('square', null, { ...patient, input }), { size: 70_003 })
  },
)

const CLIENT = `python3 '${resolve('examples/client.py')}'`

test.serial('examples/client.py broadcasts a text, and calls a worker', async (t) => {
  if (skipsWithout(t, 'python3', 'pyzmq')) return
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const texts = []
  alpha.handle('message', (text) => void texts.push(text))
  alpha.handle('square', (number) => number ** 2)
  const { run } = await terminalFor(t, [])
  t.is(await run(`${CLIENT} tcp://${bravo.address}`), 'True\n49\n')
  t.deepEqual(texts, ['hello from Python'])
})

test.serial('examples/client.py accepts an address without tcp://, and names a missing member', async (t) => {
  if (skipsWithout(t, 'python3', 'pyzmq')) return
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha', 'bravo']) })
  alpha.handle('square', (number) => number ** 2)
  const { start } = await terminalFor(t, [])
  const { code, out, err } = await start(`${CLIENT} ${alpha.address}`).ended()
  t.deepEqual([code, out], [0, 'False\n49\n'])
  t.regex(err, /^Missing: bravo \(/)
})

test.serial('examples/client.py sends and receives a body that needs a second frame', async (t) => {
  if (skipsWithout(t, 'python3', 'pyzmq')) return
  const { alpha } = await startMesh(t, ['alpha'])
  alpha.handle('double', (text) => text + text)
  const { run, folder } = await terminalFor(t, [])
  writeFileSync(join(folder, 'client.py'), readFileSync('examples/client.py'))
  const steps = `c = Client("tcp://${alpha.address}"); c.say_hello(); print(len(c.call("double", "x" * 70000)))`
  t.is(await run(`python3 -c 'from client import Client; ${steps}'`), '140000\n')
})

test.serial(
  'examples/client.py prints clear errors for a refusal, a missing worker and a timeout',
  async (t) => {
    if (skipsWithout(t, 'python3', 'pyzmq')) return
    const { alpha } = await startMesh(t, ['alpha', 'bravo'])
    const { start, folder } = await terminalFor(t, [])
    const address = `tcp://${alpha.address}`
    // A node does not answer a REQ socket.
    const withReq = readFileSync('examples/client.py', 'utf8').replace('zmq.DEALER', 'zmq.REQ')
    writeFileSync(join(folder, 'req.py'), withReq.replace('DEADLINE_MS = 5000', 'DEADLINE_MS = 0'))
    for (const [command, expected] of [
      [`${CLIENT} ${address} other`, /^The node refuses this client \(reason 1\): This is network .*\n$/],
      [`${CLIENT} ${address}`, /^NO_PROVIDER: Cannot call "square": no member handles it.*retry: True\)\n$/],
      [`python3 req.py ${address}`, /^No answer from tcp:.*\n$/],
    ]) {
      const { code, err } = await start(command).ended()
      t.regex(err, expected)
      t.is(code, 1)
    }
  },
)

async function listen(t: ExecutionContext, listener: RequestListener): Promise<[Server, number]> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  return [server, (server.address() as AddressInfo).port]
}

testPage(GUIDE, {
  async handleCommand(t, code) {
    const [, port] = await listen(t, (request, response) => {
      request.resume().on('end', () => response.setHeader('content-type', 'application/json').end('49'))
    })
    const [gateway] = await freePorts(1)
    process.env.ZMQNET_HTTP_TOKEN = TOKEN
    const node = await libraryFor(t).createNode({ network: 'farm' })
    const own = code.replace(/8000|9464/g, (found) => `${found === '8000' ? port : gateway}`)
    await evaluate(t, own, { node })
    t.is(await (await post(`http://127.0.0.1:${gateway}/call/square`, '7')).json(), 49)
    t.is(await (await post(`http://127.0.0.1:${gateway}/call/count`, '"four"')).json(), 6)
  },
})

testPage(REFERENCE, {
  async prefix(t, code) {
    const [server, port] = await listen(t, (_, response) => response.end('the program'))
    const node = await libraryFor(t).createNode({ network: 'farm' })
    node.handle('square', (number) => Number(number) ** 2)
    await evaluate(t, code, { node, server, token: TOKEN })
    t.is(await (await post(`http://127.0.0.1:${port}/zmqnet/call/square`, '7')).json(), 49)
    t.is(await (await post(`http://127.0.0.1:${port}/zmqnet/call/other`, '7')).text(), 'the program')
  },
})
