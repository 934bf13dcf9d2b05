/** A web server handles a verb, with real nodes and servers. */

import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { buffer, text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { handleUrl, type UrlWorkerOptions } from '../../../src/integrations/http/url-worker.ts'
import { errorOf, freePorts, HANGS_MS, startMesh, until } from '../../support/mesh.ts'
import { drain, textOf } from './worker-scene.ts'

const PATIENT = { timeout: HANGS_MS, deadline: HANGS_MS, wait: HANGS_MS }
const EVENTS = { 'content-type': 'text/event-stream' }

async function listen(t: ExecutionContext, listener: RequestListener, port: number) {
  const server = createServer(listener).listen(port, '127.0.0.1')
  t.teardown(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  return server
}

/** Bravo has one place for "work", so each further call shows that the one before has freed it. */
async function scene(t: ExecutionContext, listener: RequestListener, options: UrlWorkerOptions = {}) {
  const [{ alpha, bravo }, [port]] = await Promise.all([startMesh(t, ['alpha', 'bravo']), freePorts(1)])
  const server = await listen(t, listener, port)
  const url = `http://user:secret@127.0.0.1:${port}/work?key=secret`
  const worker = await handleUrl(bravo, 'work', url, { concurrency: 1, ...options })
  const call = (body?: unknown, more = {}) => alpha.call('work', body, { ...PATIENT, ...more })
  const stream = (body?: unknown, more = {}) => alpha.stream('work', body, { ...PATIENT, ...more })
  return { alpha, bravo, server, worker, call, stream }
}

test('JSON is a value and anything else is bytes, to a web server and back', async (t) => {
  const { call, stream } = await scene(t, async (request, response) => {
    response.setHeader('content-type', `${request.headers['content-type']}; charset=utf-8`)
    response.end(await buffer(request))
  })
  for (const value of [{ a: [1, 'é'] }, '42', null, 0]) t.deepEqual(await call(value), value)
  t.is(textOf(await call(Buffer.from('42'))), '42')
  t.deepEqual(await drain(stream({ a: 1 })), { items: [{ a: 1 }] })
  t.is(textOf((await drain(stream(Buffer.from('abc')))).items), 'abc')
})

test('each bad answer of a web server is a clear error, and frees the place', async (t) => {
  const answers: Record<string, RequestListener> = {
    'answered 422: too short$': (_, response) =>
      response.writeHead(422).end('{"error":{"message":"too short","code":"SHORT"}}'),
    'are not JSON': (_, response) => response.setHeader('content-type', 'application/json').end('{'),
    'more than 100 bytes': (_, response) => response.write('x'.repeat(101)),
    'may have done the work': (request) => request.socket.destroy(),
    'broke before the end': (request, response) => response.write('x', () => request.socket.destroy()),
    'use stream\\(\\) in place': (_, response) => response.writeHead(200, EVENTS).write('data: 1\n\n'),
  }
  let runs = 0
  const listener: RequestListener = async (request, response) => {
    runs += 1
    answers[JSON.parse(await text(request))](request, response)
  }
  const { call } = await scene(t, listener, { maxReply: 100 })
  for (const expected of Object.keys(answers)) {
    const { code, message, remote } = await errorOf(t, call(expected))
    t.is(code, 'HANDLER_FAILED')
    t.regex(remote?.message ?? '', new RegExp(expected))
    t.notRegex(message, /secret/)
    if (expected.includes('422')) t.like(remote, { status: 422, code: 'SHORT' })
  }
  t.is(runs, Object.keys(answers).length)
})

test('an event stream is complete only after "end" or the last chunk', async (t) => {
  const { stream } = await scene(t, async (request, response) => {
    const { tail, how } = JSON.parse(await text(request))
    if (how === 'plain') response.removeHeader('transfer-encoding')
    response.writeHead(200, EVENTS).write(`data: {"a":1}\n\nevent: delta\ndata: b\n\n${tail}`, () => {
      if (how === 'cut') request.socket.destroy()
      else if (how !== 'open') response.end()
    })
  })
  const cases: [string, string, RegExp?][] = [
    ['open', 'event: end\n\ndata: late\n\n'],
    ['plain', 'event: end\ndata: null\n\n'],
    ['chunked', ''],
    ['chunked', 'data: half', /within an event/],
    ['open', 'event: error\ndata: out of memory\n\n', /reported an error: out of memory/],
    ['plain', '', /without "event: end"/],
    ['cut', '', /broke before the end/],
  ]
  for (const [how, tail, expected] of cases) {
    const { items, error } = await drain(stream({ how, tail }))
    if (how !== 'cut') t.deepEqual(items, [{ a: 1 }, 'b'])
    t.regex(error?.message ?? 'complete', expected ?? /^complete$/)
  }
})

test('a reader that leaves ends the request to a silent web server', async (t) => {
  let closed = 0
  const { stream } = await scene(t, (_, response) => {
    response.on('close', () => closed++)
    response.writeHead(200, EVENTS).write('data: 1\n\n')
  })
  for (const count of [1, 2]) {
    for await (const _ of stream()) break
    t.true(await until(() => closed === count, 'the end of the request'))
  }
})

test('an upload is the body of the request, and a broken one does not look whole', async (t) => {
  const ends: string[] = []
  const { call } = await scene(t, (request, response) => {
    ends.push('begun')
    text(request).then(
      (got) => response.end(`${JSON.parse(String(request.headers['zmqnet-body']))} ${got}`),
      () => ends.push('broken'),
    )
  })
  t.is(textOf(await call('é€', { input: [Buffer.from('a'), 'b', { c: 1 }] })), 'é€ ab{"c":1}\n')
  t.is(textOf(await call('empty', { input: [] })), 'empty ')
  async function* input() {
    yield 'a'
    await until(() => ends.length === 3, 'the third request')
    throw new Error('The disk is gone')
  }
  await t.throwsAsync(call('x', { input: input() }))
  t.true(await until(() => ends.includes('broken'), 'the broken request'))
})

test('a verb is offered only while its web server accepts connections', async (t) => {
  const [{ alpha }, [port]] = await Promise.all([startMesh(t, ['alpha']), freePorts(1)])
  const changes: boolean[] = []
  await handleUrl(alpha, 'work', `http://127.0.0.1:${port}`, { onChange: (is) => changes.push(is) })
  t.is((await errorOf(t, alpha.call('work', 1, { wait: 1 }))).code, 'NO_PROVIDER')
  const server = await listen(t, (_, response) => response.writeHead(204).end(), port)
  t.is(await alpha.call('work', 1, PATIENT), undefined)
  server.close()
  await until(() => changes.length === 3, 'the withdrawal')
  t.deepEqual(changes, [false, true, false])
  t.is((await errorOf(t, alpha.call('work', 1, { wait: 1 }))).code, 'NO_PROVIDER')
})

test('a call whose connection is refused has not run, and moves on', async (t) => {
  const { alpha, bravo, server, call } = await scene(t, (_, response) => response.end('bravo'))
  t.is(textOf(await call()), 'bravo')
  // The server ends when the call is already at bravo, so no probe can be first.
  bravo.use((_, next) => {
    server.close()
    alpha.handle('work', () => 'alpha')
    return next()
  })
  t.is(await call(), 'alpha')
})

test('wrong arguments of handleUrl are refused at once, also while the server is down', async (t) => {
  const [{ alpha }, [port]] = await Promise.all([startMesh(t, ['alpha']), freePorts(1)])
  const url = `http://127.0.0.1:${port}`
  const wrong = [
    ['a', 'localhost:80'],
    ['zmqnet.a', url],
    ['a', url, { concurrency: 0 }],
    ['a', url, { maxReply: 0 }],
  ]
  for (const args of wrong) t.is((await errorOf(t, handleUrl(alpha, ...args))).code, 'INVALID_ARGUMENT')
})
